import itertools
import logging
import sys
import time

import redis
from redis.backoff import ConstantBackoff
from redis.cluster import ClusterNode
from redis.retry import Retry

logging.disable()
role, route, key, interval, *addresses = sys.argv[1:]
nodes = [(host, int(port)) for host, port in (address.split(":") for address in addresses)]
retries = dict(retry=Retry(ConstantBackoff(0.1), 3), retry_on_error=[redis.ConnectionError])
timeouts = {} if route in ("haproxy", "local") else dict(socket_connect_timeout=1, socket_timeout=3)


def cluster_client():
    return redis.RedisCluster(startup_nodes=[ClusterNode(*node) for node in nodes], retry=retries["retry"], **timeouts)


if route == "sentinel":
    sentinels = redis.Sentinel(nodes, sentinel_kwargs=dict(socket_timeout=1, retry=Retry(ConstantBackoff(0), 0)))
    client = sentinels.master_for("mymaster", **retries, **timeouts)
elif route == "cluster":
    client = cluster_client()
else:
    client = redis.Redis(*nodes[0], **retries, **timeouts)


def writer(n):
    if n % 2:
        pipeline = client.pipeline(transaction=False).rpush(key, n)
        for _ in range(9):
            pipeline.llen(key)
        pipeline.execute()
    else:
        client.rpush(key, n)
    print("ok", flush=True)


def worker(_):
    while True:
        if client.blpop([key], 1 if timeouts else 0):
            print("ok", flush=True)


def subscriber(n):
    # The old client would subscribe at the same node again, and may have forgotten the others.
    current = cluster_client() if route == "cluster" and n > 0 else client
    with current.pubsub() as subscription:
        subscription.subscribe("news")
        for message in iter(lambda: subscription.get_message(timeout=3), None) if timeouts else subscription.listen():
            if message["type"] == "message":
                print("ok", flush=True)


for n in itertools.count():
    try:
        globals()[role](n)
    except Exception as error:
        print(repr(error), flush=True)
    time.sleep(int(interval) / 1000)
