# ActionCable's Redis adapter on two servers: actioncable.rb PORT PORT
# pubsub_test.go describes the input and output. The adapter ends the process if its subscription loses its connection.
require 'logger'
require 'active_support/all'
require 'action_cable'

$stdout.sync = true

adapters = ARGV.map do |port|
  config = ActionCable::Server::Configuration.new
  config.logger = Logger.new($stderr)
  # The default timeout of five seconds can expire on a busy machine.
  config.cable = { adapter: 'redis', url: "redis://127.0.0.1:#{port}/0", timeout: 3600 }.with_indifferent_access
  server = ActionCable::Server::Base.new(config: config)
  # The event loop runs callbacks on a thread pool. Run them directly, so that they keep the order of their messages.
  server.event_loop.define_singleton_method(:post) { |&callback| callback.call }
  server.pubsub
end

# subscribe returns the queue that receives the messages of a channel, and the callback that fills the queue.
def subscribe(adapter, channel)
  messages, confirmed = Queue.new, Queue.new
  callback = ->(message) { messages << message }
  adapter.subscribe(channel, callback, -> { confirmed << true })
  confirmed.pop
  [messages, callback]
end

def expect(messages, want)
  got = messages.pop
  abort "got #{got.inspect}, want #{want.inspect}" unless got == want
end

lobby = adapters.map { |adapter| subscribe(adapter, 'lobby').first }
$stdin.each_line.with_index do |_, round|
  sent = Array.new(6) { |i| "#{round}.#{i}" }
  sent.zip(adapters.cycle) { |message, adapter| adapter.broadcast('lobby', message) }
  lobby.product(sent) { |messages, want| expect(messages, want) }

  room = "room#{round}"
  messages, callback = subscribe(adapters[0], room)
  adapters[1].broadcast(room, 'welcome')
  expect(messages, 'welcome')
  adapters[0].unsubscribe(room, callback)
  puts 'ok'
end
