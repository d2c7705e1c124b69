# ruby sidekiq.rb produce|consume PORT COUNT: a service that sends a receipt for each order.
role, port, count = ARGV.shift(3)
ENV['REDIS_URL'] = "redis://127.0.0.1:#{port}"
require 'sidekiq/cli' if role == 'consume' # makes this process a server, so it must come first
require 'sidekiq'
Sidekiq.logger.level = :error

class Receipt
  include Sidekiq::Worker
  class << self
    attr_accessor :left
  end
  LOCK = Mutex.new

  def perform(_order, _address)
    LOCK.synchronize { Process.exit!(true) if (Receipt.left -= 1).zero? }
  end
end

Receipt.left = Integer(count)
if role == 'produce'
  Receipt.left.times { |order| Receipt.perform_async(order, 'a' * 100) }
else
  script = File.expand_path(__FILE__)
  $LOADED_FEATURES.push(script) # Sidekiq wants a file to load
  Sidekiq::CLI.instance.parse(['--concurrency', '10', '--require', script])
  Sidekiq::CLI.instance.run
end
