# Enqueues or runs Sidekiq jobs, with the settings of docs/guides/job-queues.md. queues_test.go
# describes the environment variables and the output.
#
# Usage: sidekiq_jobs.rb produce|work

require "json"
require "sidekiq"

QUEUE = ENV.fetch("QUEUE")
BATCH = Integer(ENV.fetch("BATCH"))
WORKER = ARGV.first == "work"

# The worker does the same as the sidekiq command, with this file as the application.
if WORKER
  require "sidekiq/cli"
  application = File.expand_path(__FILE__)
  $LOADED_FEATURES << application # Sidekiq must not load it a second time.
  Sidekiq::CLI.instance.parse(["--require", application, "--queue", QUEUE, "--concurrency", ENV.fetch("CONCURRENCY")])
end

sentinels = ENV.fetch("SENTINELS").split.map do |address|
  host, port = address.split(":")
  {host: host, port: Integer(port)}
end

redis = {
  url: "redis://mymaster",
  sentinels: sentinels,
  network_timeout: 10
}
Sidekiq.configure_server { |config| config.redis = redis }
Sidekiq.configure_client { |config| config.redis = redis }

def report(n, error = nil)
  $stdout.syswrite(JSON.generate({n: n, at: Time.now.to_f, error: error}) + "\n")
end

class NumberedJob
  include Sidekiq::Worker

  def perform(n)
    sleep(Integer(ENV.fetch("JOB_MS")) / 1000.0)
    report(n)
  end
end

def wait_for_room
  loop do
    sleep(0.005)
    return if Sidekiq.redis { |connection| connection.llen("queue:#{QUEUE}") } < 2 * BATCH
  end
end

def produce
  (1..).each_slice(BATCH) do |batch|
    wait_for_room
    Sidekiq::Client.push_bulk("class" => NumberedJob, "queue" => QUEUE, "args" => batch.map { |n| [n] })
    batch.each { |n| report(n) }
  rescue => error
    batch.each { |n| report(n, error.inspect) }
  end
end

if WORKER
  Sidekiq.logger.level = Logger::WARN
  Sidekiq::CLI.instance.run
else
  produce
end
