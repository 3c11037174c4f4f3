# Rails' cache on two machines: rails.rb PORT PORT
require 'active_support'
require 'active_support/cache'
require 'active_support/cache/redis_cache_store'

def check(what, ok)
  abort what unless ok
end

# Raise store errors as exceptions. By default the cache ignores them silently.
here, there = ARGV.first(2).map do |port|
  ActiveSupport::Cache::RedisCacheStore.new(url: "redis://127.0.0.1:#{port}/9", namespace: 'app', read_timeout: 30,
                                            error_handler: ->(method:, exception:, **) { abort "#{method}: #{exception}" })
end
here.clear
here.write('user', { name: 'ann', roles: %w[a b] }, expires_in: 600)
check 'the other machine has it', there.read('user') == { name: 'ann', roles: %w[a b] }
check 'fetch computes what is missing, once', there.fetch('sum') { 3 } == 3 && here.fetch('sum') { 4 } == 3

many = (1..1500).to_h { |i| ["page/#{i}", 'x' * 50] }
here.write_multi(many)
check 'read_multi', there.read_multi(*many.keys) == many
there.delete_matched('page/*')
check 'delete_matched deletes them', here.read_multi(*many.keys).empty?
check 'delete_matched leaves the rest', here.read('sum') == 3

here.write('visits', 0, raw: true)
[here, there, here, there].map { |cache| Thread.new { 10.times { cache.increment('visits') } } }.each(&:join)
check "increment counts 40, not #{there.read('visits', raw: true)}", there.read('visits', raw: true).to_i == 40
check 'a flag that only one can set', here.write('once', 1, unless_exist: true) && !there.write('once', 2, unless_exist: true)
here.clear
check 'clear clears', there.read('user').nil?
