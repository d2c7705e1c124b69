require "redis"

$stdout.sync = true
role, route, key, interval, *addresses = ARGV
nodes = addresses.map { |address| { host: address.split(":")[0], port: address.split(":")[1].to_i } }
timeouts = %w[haproxy local].include?(route) ? {} : { connect_timeout: 1, read_timeout: 3 }
connect = lambda do
  case route
  when "sentinel" then Redis.new(url: "redis://mymaster", sentinels: nodes, reconnect_attempts: 3, **timeouts)
  when "cluster" then Redis.new(cluster: nodes.rotate!, reconnect_attempts: 1, **timeouts)
  when "local" then Redis.new(**nodes[0])
  else Redis.new(**nodes[0], reconnect_attempts: 3, **timeouts)
  end
end

client = nil
0.step do |n|
  begin
    client ||= connect.call
    if role == "subscriber"
      listener = proc { |on| on.message { puts "ok" } }
      timeouts.empty? ? client.subscribe("news", &listener) : client.subscribe_with_timeout(3, "news", &listener)
    elsif role == "worker"
      loop { puts "ok" if client.blpop(key, timeout: timeouts.empty? ? 0 : 1) }
    elsif n.odd?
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
    client = nil if route == "cluster" && error.is_a?(Redis::TimeoutError) # after which it keeps its slot map
  end
  sleep interval.to_i / 1000.0
end
