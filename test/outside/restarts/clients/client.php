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

for ($n = 0; ; $n++) {
    try {
        $client ??= @connect($route, $addresses);
        @$client->rPush($key, $n) or throw new RedisException((string) $client->getLastError());
        echo "ok\n";
    } catch (Exception $error) {
        $client = null;
        echo json_encode($error->getMessage()), "\n";
    }
    usleep(10000);
}
