# Writes one key after the other through redis-rb, and prints the outcome of each write.
# Usage: redis_rb.rb MASTER PREFIX HOST:PORT...
require "json"
require "redis"

name, prefix, *addresses = ARGV
sentinels = addresses.map { |a| a.split(":") }.map { |host, port| { host: host, port: port.to_i } }
# With an ID, as Sidekiq sets one, the client sends CLIENT SETNAME to the Sentinels too.
redis = Redis.new(url: "redis://#{name}", sentinels: sentinels, id: prefix)
$stdout.sync = true
1.step do |n|
  outcome = { n: n }
  begin
    redis.set("#{prefix}:#{n}", n)
  rescue Redis::BaseError => e
    outcome[:error] = "#{e.class}: #{e.message}"
  end
  puts JSON.generate(outcome.merge(at: Time.now.to_f))
  sleep 0.005
end
