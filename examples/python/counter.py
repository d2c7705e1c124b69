"""Increments a counter five times a second, exactly once each time, while nodes fail.

    python3 counter.py KEY HOST:PORT...
"""
import itertools
import sys
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

# Applies a request only if its number is higher than the last one of this client.
INCREMENT = """
local client, request = ARGV[1], tonumber(ARGV[2])
if request > tonumber(redis.call('HGET', KEYS[2], client) or 0) then
  redis.call('INCR', KEYS[1])
  redis.call('HSET', KEYS[2], client, ARGV[2])
end
return redis.call('GET', KEYS[1])
"""

# After TIMEOUT the write may have been applied, after APPLIED it was, after the others it was not.
# redis-py reports LOADING as a ConnectionError.
RETRYABLE = {"TIMEOUT", "APPLIED", "NOQUORUM", "BUSY"}


class Group:
    """Sends commands to one node, and moves to the next node when that one fails."""

    def __init__(self, addresses):
        self.nodes = itertools.cycle([(address, connect(address)) for address in addresses])
        self.address, self.node = next(self.nodes)

    def retry(self, *command):
        """Sends a command until a node answers it. The command must be safe to repeat."""
        while True:
            try:
                return self.node.execute_command(*command)
            except (redis.ConnectionError, redis.TimeoutError) as error:
                failure = error  # no reply: the write may have been applied
            except redis.ResponseError as error:
                if str(error).split(" ")[0] not in RETRYABLE:
                    raise
                failure = error
            print(f"{self.address}: {failure}", file=sys.stderr)
            self.address, self.node = next(self.nodes)
            time.sleep(0.2)


def connect(address):
    return redis.Redis.from_url(
        f"redis://{address}",
        client_name="counter-python",  # recorded in the history of each key
        decode_responses=True,
        socket_connect_timeout=2,
        socket_timeout=15,  # longer than the server's write-timeout
        retry=Retry(NoBackoff(), 0),  # Group.retry decides what is sent again
    )


def main(key, *addresses):
    group, client = Group(addresses), str(uuid.uuid4())
    for request in itertools.count(1):
        value = group.retry("EVAL", INCREMENT, 2, key, f"{{{key}}}:clients", client, request)
        print(f"request {request}: {key} = {value}", flush=True)
        time.sleep(0.2)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit("usage: counter.py KEY HOST:PORT...")
    try:
        main(*sys.argv[1:])
    except KeyboardInterrupt:
        pass
