<?php
[, $role, $route, $key, $interval] = $argv;
$addresses = array_slice($argv, 5);

// phpredis leaves it to the application to ask the Sentinels.
function findMaster(array $addresses): array
{
    foreach ($addresses as $address) {
        [$host, $port] = explode(':', $address);
        try {
            $sentinel = version_compare(phpversion('redis'), '6', '<')
                ? new RedisSentinel($host, (int) $port, 1, null, 0, 1)
                : new RedisSentinel(['host' => $host, 'port' => (int) $port, 'connectTimeout' => 1, 'readTimeout' => 1]);
            if ($master = $sentinel->getMasterAddrByName('mymaster')) {
                return $master;
            }
        } catch (RedisException) {
        }
    }
    throw new RedisException('no Sentinel names a master');
}

function connect(string $role, string $route, array $addresses): Redis|RedisCluster
{
    if ($route == 'cluster') {
        return new RedisCluster(null, $addresses, 1, 3);
    }
    [$host, $port] = $route == 'sentinel' ? findMaster($addresses) : explode(':', $addresses[0]);
    $client = new Redis();
    // A writer needs its read timeout behind a balancer too: it may reconnect in silence while a reply is due.
    $client->connect($host, (int) $port, ...($route == 'local' || $route == 'haproxy' && $role != 'writer' ? [] : [1, null, 0, 3]));
    return $client;
}

function push(Redis|RedisCluster $client, string $key, int $n): bool
{
    if ($n % 2 == 0 || $client instanceof RedisCluster) { // which has no pipelines
        return (bool) $client->rPush($key, $n);
    }
    $client->pipeline()->rPush($key, $n);
    for ($i = 0; $i < 9; $i++) {
        $client->lLen($key);
    }
    $replies = $client->exec();
    return is_array($replies) && !in_array(false, $replies, true);
}

for ($n = 0; ; $n++) {
    try {
        $client ??= @connect($role, $route, $addresses);
        if ($role != 'writer' && $client instanceof Redis) {
            $client->setOption(Redis::OPT_MAX_RETRIES, 0); // or it may reconnect in silence, and wait without having asked
        }
        if ($role == 'subscriber') {
            @$client->subscribe(['news'], function () { echo "ok\n"; });
            throw new RedisException('the subscription has ended');
        }
        while ($role == 'worker') {
            $job = @$client->blPop([$key], in_array($route, ['haproxy', 'local']) ? 0 : 1);
            $job !== false or throw new RedisException((string) $client->getLastError());
            echo $job ? "ok\n" : '';
        }
        @push($client, $key, $n) or throw new RedisException((string) $client->getLastError());
        echo "ok\n";
    } catch (Exception $error) {
        $client = null;
        echo json_encode($error->getMessage()), "\n";
    }
    usleep(1000 * $interval);
}
