<?php
[, $route, $key] = $argv;
$addresses = array_slice($argv, 3);

// phpredis leaves it to the application to ask the Sentinels.
function findMaster(array $addresses): array
{
    foreach ($addresses as $address) {
        [$host, $port] = explode(':', $address);
        try {
            $sentinel = version_compare(phpversion('redis'), '6', '<')
                ? new RedisSentinel($host, (int) $port)
                : new RedisSentinel(['host' => $host, 'port' => (int) $port]);
            if ($master = $sentinel->getMasterAddrByName('mymaster')) {
                return $master;
            }
        } catch (RedisException) {
        }
    }
    throw new RedisException('no Sentinel names a master');
}

function connect(string $route, array $addresses): Redis|RedisCluster
{
    if ($route == 'cluster') {
        return new RedisCluster(null, $addresses, 5, 5);
    }
    [$host, $port] = $route == 'sentinel' ? findMaster($addresses) : explode(':', $addresses[0]);
    $client = new Redis();
    $client->connect($host, (int) $port);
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
        $client ??= @connect($route, $addresses);
        @push($client, $key, $n) or throw new RedisException((string) $client->getLastError());
        echo "ok\n";
    } catch (Exception $error) {
        $client = null;
        echo json_encode($error->getMessage()), "\n";
    }
    usleep(10000);
}
