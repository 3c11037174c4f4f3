# Batch operations of redis-rb and Dalli: client.rb LIBRARY PORT DB
# batch_client_test.go describes the input and output.
require "json"

LIBRARY, PORT, DB = ARGV
TIMEOUT = 30 # The manual requires a timeout above the proxy's.

def redis_rb
  require "redis"
  client = Redis.new(host: "127.0.0.1", port: PORT.to_i, db: DB.to_i, timeout: TIMEOUT)
  write = lambda do |method, keys|
    replies = client.public_send(method) { |batch| keys.each { |key| batch.set(key, "#{DB}:#{key}") } }
    {stored: keys.zip(replies).filter_map { |key, reply| key if reply == "OK" }}
  end
  {
    "get" => ->(keys) { {values: keys.map { |key| client.get(key) }} },
    "multi-get" => ->(keys) { {values: client.mget(*keys)} },
    "pipeline" => ->(keys) { write.(:pipelined, keys) },
    "transaction" => ->(keys) { write.(:multi, keys) }
  }
end

def dalli
  require "dalli"
  require "logger"
  require "securerandom"
  Dalli.logger = Logger.new($stderr)
  client = Dalli::Client.new("127.0.0.1:#{PORT}", socket_timeout: TIMEOUT)
  quiet_sets = lambda do |writer, keys|
    writer.multi { keys.each { |key| writer.set(key, "#{DB}:#{key}") } }
    {}
  end
  get_or_nil = lambda do |key|
    client.get(key)
  rescue Dalli::DalliError
    nil
  end
  {
    "get" => lambda do |keys|
      client.delete("missing") # A thread that is stuck in a block's mode would not read the response.
      {values: keys.map { |key| client.get(key) }}
    end,
    "multi-get" => ->(keys) { {values: client.get_multi(*keys).values_at(*keys)} },
    "quiet-sets" => ->(keys) { quiet_sets.(client, keys) },
    "quiet-connect" => lambda do |keys|
      quiet_sets.(Dalli::Client.new(["127.0.0.1:#{PORT}", "localhost:#{PORT}"], socket_timeout: TIMEOUT), keys)
    end,
    "reads-after-quiet-set" => lambda do |keys|
      values = nil
      client.multi do
        client.set("fragment-#{SecureRandom.hex}", "x")
        values = keys.map(&get_or_nil)
      end
      {values: values}
    end
  }
end

operations = {"redis-rb" => method(:redis_rb), "dalli" => method(:dalli)}.fetch(LIBRARY).call
$stdout.sync = true
$stdin.each_line do |line|
  name, *keys = line.split
  operation = operations.fetch(name)
  begin
    puts JSON.generate(operation.(keys))
  rescue StandardError => e
    puts JSON.generate(error: e.inspect)
  end
end
