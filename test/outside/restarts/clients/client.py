import itertools
import logging
import sys
import time

import redis
from redis.backoff import ConstantBackoff
from redis.cluster import ClusterNode
from redis.retry import Retry

logging.disable()
route, key, *addresses = sys.argv[1:]
nodes = [(host, int(port)) for host, port in (address.split(":") for address in addresses)]
retries = dict(retry=Retry(ConstantBackoff(0.1), 3), retry_on_error=[redis.ConnectionError])
client = {
    "haproxy": lambda: redis.Redis(*nodes[0], **retries),
    "sentinel": lambda: redis.Sentinel(nodes).master_for("mymaster", **retries),
    "cluster": lambda: redis.RedisCluster(startup_nodes=[ClusterNode(*node) for node in nodes], retry=retries["retry"]),
}[route]()

for n in itertools.count():
    try:
        if n % 2:
            pipeline = client.pipeline(transaction=False).rpush(key, n)
            for _ in range(9):
                pipeline.llen(key)
            pipeline.execute()
        else:
            client.rpush(key, n)
        result = "ok"
    except Exception as error:
        result = repr(error)
    print(result, flush=True)
    time.sleep(0.01)
