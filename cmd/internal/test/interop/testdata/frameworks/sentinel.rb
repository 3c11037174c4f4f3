# Writes through redis-rb's Sentinel client. sentinel_test.go describes the arguments and the output.
require "redis"

$stdout.sync = true
key, *ports = ARGV
sentinels = ports.map { |port| { host: "127.0.0.1", port: port.to_i } }
client = Redis.new(url: "redis://mymaster", sentinels: sentinels, password: ENV.fetch("REDIS_PASSWORD"))
(0..).each do |n|
  begin
    client.sadd(key, [n])
    puts n
  rescue Redis::BaseError, SystemCallError => e # redis-rb does not wrap an ECONNRESET while it connects
    warn e.message
  end
  sleep 0.02
end
