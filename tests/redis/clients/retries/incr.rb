# Increments each key from standard input. The first argument is "redis-rb" or "Rails", and ../README.md describes the others.
require "redis"
require "active_support"

library, path, *settings = ARGV
options = { url: "unix://#{path}", **eval("{#{settings.join(', ')}}") }
if library == "Rails"
  cache = ActiveSupport::Cache::RedisCacheStore.new(**options, error_handler: ->(exception:, **) { raise exception })
  increment = cache.method(:increment)
else
  increment = Redis.new(**options).method(:incr)
end

$stdout.sync = true
$stdin.each_line(chomp: true) do |key|
  puts increment.call(key)
rescue Redis::BaseError => error
  puts "error #{error.message}"
end
