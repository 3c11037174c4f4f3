# A Sidekiq worker and its client: sidekiq_app.rb PORT DB
# outages_test.go describes the input and output.
require 'sidekiq'

ENV['REDIS_URL'] = "redis://127.0.0.1:#{ARGV[0]}/#{ARGV[1]}" unless Sidekiq.server?
$stdout.sync = true
Redis.silence_deprecations = true if Redis.respond_to?(:silence_deprecations=)
Sidekiq.logger = Sidekiq::Logger.new($stderr, level: :error)

class Job
  include Sidekiq::Worker

  def perform(number)
    $stdout.write("done #{number}\n")
  end
end

unless Sidekiq.server?
  exec 'sidekiq', '-e', 'production', '-r', File.expand_path(__FILE__) if fork

  $stdin.each_line do |line|
    Job.perform_async(Integer(line))
    $stdout.write("accepted #{line}")
  rescue Redis::BaseError => e
    warn e.inspect
    $stdout.write("failed #{line}")
  end
end
