# users-of-dalli.rb HOST:PORT leave|find USER: exercises Dalli. Prints whether the user's session was found.
require "dalli"

at, what, user = ARGV
m = Dalli::Client.new(at, socket_timeout: 60)
session, many = {"user" => user, "basket" => [1, 2, 3]}, (0...50).to_h { |i| ["#{user}:#{i}", i.to_s * i] }
check = ->(ok) { ok or raise "wrong, at #{caller(1..1)}" }

if what == "leave"
  check.((1..20).map { m.incr("#{user}:count", 1, 0, 1) } == (1..20).to_a)
  m.multi { many.each { |k, v| m.set(k, v) } } # quiet sets
  check.(m.set("session:#{user}", session, 1440))
else
  found = m.get("session:#{user}")
  if found.nil?
    puts "gone"
    exit
  end
  check.(found == session)
  check.(m.incr("#{user}:count", 0) == 20)
  check.(m.get_multi(*many.keys) == many)
  m.delete("#{user}:lock")
  check.(m.add("#{user}:lock", "a", 30)) # a lock
  check.(!m.add("#{user}:lock", "b", 30))
  check.(m.cas("#{user}:lock", 30) { |v| v + "c" })
  check.(m.get("#{user}:lock") == "ac")
  check.(m.touch("session:#{user}", 1440))
  puts "found"
end
