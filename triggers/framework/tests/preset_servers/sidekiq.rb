# A job that runs until a file exists, and a fake of yabeda-sidekiq, which takes its gauges from the same calls.
require "sidekiq/api"
require "socket"

FOLDER = ENV.fetch("FOLDER")
Sidekiq.configure_server { |config| config.redis = { url: "unix://#{FOLDER}/redis" } }

class Hold
  include Sidekiq::Worker

  def perform
    sleep 0.05 until File.exist?("#{FOLDER}/release")
  end
end

Thread.new do
  Socket.unix_server_loop("#{FOLDER}/exporter") do |client|
    Hold.perform_async if client.gets("\r\n\r\n").start_with?("GET /enqueue")
    stats = Sidekiq::Stats.new
    client.puts "HTTP/1.0 200 OK\r\n\r\nsidekiq_active_workers_count #{stats.workers_size}"
    stats.queues.each { |name, size| client.puts %(sidekiq_jobs_waiting_count{queue="#{name}"} #{size}) }
    client.close
  end
end
