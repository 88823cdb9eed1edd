# The cache of a Rails site. The argument is the line of config/environments/production.rb that sets it up.
require "json"
require "logger"
require "active_support"
require "active_support/cache"

config = ActiveSupport::OrderedOptions.new
eval(ARGV[0])
ActiveSupport::Cache.format_version = 7.1
# Rails only logs the errors of its cache, and the test fails if the log is not empty.
ActiveSupport::Cache::Store.logger = Logger.new($stderr, level: :error)
cache = ActiveSupport::Cache.lookup_store(config.cache_store)

actions = {
  "add" => ->(key, value, seconds) { cache.write(key, value, expires_in: seconds, unless_exist: true, raw: true) },
  "get" => ->(key) { cache.read(key, raw: true) },
  "increment" => ->(key) { cache.increment(key, 1, expires_in: 600) },
  "store" => ->(keys) { cache.write_multi(keys.to_h { |key| [key, "page"] }, expires_in: 600) },
  "count" => ->(keys) { cache.read_multi(*keys).size },
  "delete_many" => ->(keys) { cache.delete_multi(keys) },
  "delete_matching" => ->(pattern) { cache.delete_matched(pattern) },
  "clear" => -> { cache.clear },
}

$stdout.sync = true
$stdin.each_line do |line|
  name, *arguments = JSON.parse(line)
  puts JSON.generate(actions.fetch(name).call(*arguments))
end
