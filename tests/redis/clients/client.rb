# Tests redis-rb with strings, expiry, transactions and scans.
require "redis"

path, NAME = ARGV
REDIS = Redis.new(path: path)
$stdout.sync = true

def same(actual, expected)
  abort "#{actual.inspect} instead of #{expected.inspect}" unless actual == expected
end

binary = "\x00\xFF\r\n".b
same REDIS.set("#{NAME}/a", binary, ex: 600, nx: true), true
same REDIS.set("#{NAME}/a", "x", nx: true), false
same REDIS.get("#{NAME}/a").b, binary
same REDIS.ttl("#{NAME}/a") > 500, true
same REDIS.multi { |t| t.incr("#{NAME}/n"); t.incrby("#{NAME}/n", 4); t.expire("#{NAME}/n", 600) }, [1, 5, true]
same REDIS.pipelined { |p| p.get("#{NAME}/n"); p.del("#{NAME}/n"); p.get("#{NAME}/n") }, ["5", 1, nil]
same REDIS.watch("#{NAME}/a") { REDIS.multi { |t| t.getset("#{NAME}/a", "new") } }.map(&:b), [binary]
keys = (1..50).map { |k| "#{NAME}/scan/#{k}" }
REDIS.mset(*keys.flat_map { |key| [key, "1"] })
same REDIS.scan_each(match: "#{NAME}/scan/*").to_a.uniq.sort, keys.sort
same REDIS.del(keys), 50

last = 0
loop do
  begin
    break if REDIS.exists?("stop")
    last += 1
    same REDIS.incr("count/#{NAME}"), last
    puts last
  rescue Redis::BaseConnectionError => error
    last = REDIS.get("count/#{NAME}").to_i
    puts "again at #{last}: #{error.message}"
  end
end
