require "redis"

$stdout.sync = true
route, key, *addresses = ARGV
nodes = addresses.map { |address| { host: address.split(":")[0], port: address.split(":")[1].to_i } }
client =
  case route
  when "haproxy" then Redis.new(**nodes[0], reconnect_attempts: 3)
  when "sentinel" then Redis.new(url: "redis://mymaster", sentinels: nodes, reconnect_attempts: 3)
  when "cluster" then Redis.new(cluster: nodes, reconnect_attempts: 3)
  end

0.step do |n|
  begin
    if n.odd?
      client.pipelined do |pipeline|
        pipeline.rpush(key, n)
        9.times { pipeline.llen(key) }
      end
    else
      client.rpush(key, n)
    end
    puts "ok"
  rescue StandardError => error
    puts "#{error.class}: #{error.message}".inspect
  end
  sleep 0.01
end
