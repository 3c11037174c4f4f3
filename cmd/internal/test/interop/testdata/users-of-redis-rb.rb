# users-of-redis-rb.rb HOST:PORT leave|find USER: exercises redis-rb. Prints whether the user's session was found.
require "json"
require "redis"

at, what, user = ARGV
r = Redis.new(url: "redis://#{at}", timeout: 60)
session, many = {"user" => user, "basket" => [1, 2, 3]}, (0...50).to_h { |i| ["#{user}:#{i}", i.to_s * i] }
check = ->(ok) { ok or raise "wrong, at #{caller(1..1)}" }

if what == "leave"
  counted = r.pipelined { |pipe| 100.times { pipe.incr("#{user}:count") } }
  check.(counted == (1..100).to_a)
  check.(r.mapped_mset(many) == "OK")
  r.setex("session:#{user}", 1440, session.to_json)
else
  found = r.get("session:#{user}")
  if found.nil?
    puts "gone"
    exit
  end
  check.(JSON.parse(found) == session)
  check.(r.get("#{user}:count") == "100")
  check.(r.mapped_mget(*many.keys) == many)
  r.del("#{user}:lock")
  check.(r.set("#{user}:lock", "a", nx: true, ex: 30)) # a lock
  check.(!r.set("#{user}:lock", "b", nx: true, ex: 30))
  changed = r.watch("#{user}:count") { r.multi { |t| t.del("#{user}:lock"); t.get("#{user}:count") } }
  check.(changed == [1, "100"])
  puts "found"
end
