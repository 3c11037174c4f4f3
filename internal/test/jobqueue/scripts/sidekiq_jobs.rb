# A Sidekiq queue with a constant backlog: sidekiq_jobs.rb fill|work|list PORT BACKLOG
# jobqueue.go describes the three actions.
require 'sidekiq'
require 'sidekiq/api'

action, ENV['JOBS_PORT'], ENV['JOBS_BACKLOG'] = ARGV unless Sidekiq.server?
BACKLOG = Integer(ENV['JOBS_BACKLOG'])
$stdout.sync = true
Redis.silence_deprecations = true if Redis.respond_to?(:silence_deprecations=)
Sidekiq.logger = Sidekiq::Logger.new($stderr, level: :warn)
Sidekiq.redis = { url: "redis://127.0.0.1:#{ENV['JOBS_PORT']}/0", network_timeout: 60, size: 15 }

class Job
  include Sidekiq::Worker

  def perform(number)
    Job.perform_async(number + BACKLOG)
    $stdout.write("#{number}\n")
  end
end

case action
when 'fill'
  (0...BACKLOG).each_slice(1000) { |some| Sidekiq::Client.push_bulk('class' => Job, 'args' => some.map { |n| [n] }) }
when 'work'
  exec 'sidekiq', '-e', 'production', '-c', '10', '-r', File.expand_path(__FILE__)
when 'list'
  Sidekiq.redis do |redis|
    (0...redis.llen('queue:default')).step(5000) do |from|
      puts(redis.lrange('queue:default', from, from + 4999).map { |job| Sidekiq.load_json(job)['args'][0] }.join("\n"))
    end
  end
end
