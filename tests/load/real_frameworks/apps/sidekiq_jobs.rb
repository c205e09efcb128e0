# A job for Sidekiq. As a program, this enqueues one for each line "NUMBER SECONDS" of its input.
require "sidekiq"
require "socket"

Sidekiq.configure_server do |config|
  config.on(:startup) { Thread.new { Socket.tcp_server_loop("127.0.0.1", ENV.fetch("PORT")) { |probe, _| probe.close } } }
end

class Work
  include Sidekiq::Job

  def perform(number, seconds, sent)
    File.write(ENV.fetch("RECORD"), "#{number} #{sent} #{Time.now.to_f}\n", mode: "a")
    sleep Float(seconds)
  end
end

$stdin.each_line { |line| Work.perform_async(*line.split, Time.now.to_f) } if $PROGRAM_NAME == __FILE__
