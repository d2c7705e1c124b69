"""Two members of a Patroni cluster call their store, as their loops do. Prints the result of each call. The argument is their YAML."""
import os
import sys
import threading
import time

import yaml
from patroni.dcs.etcd3 import Etcd3


def member(name):
    section = yaml.safe_load(sys.argv[1])['etcd3']
    return Etcd3(dict(section, namespace='/service/', scope='main', name=name, ttl=300, loop_wait=10, retry_timeout=60))


def seen_by(store, holds):
    """Returns the cluster as soon as the member's cache, which a watch fills, shows a change."""
    end = time.time() + 60
    while not holds(store.get_cluster()):
        if time.time() > end:
            raise TimeoutError('the change has not arrived')
        time.sleep(0.02)
    return store.get_cluster()


def say(call, result):
    print(call, result, flush=True)


one, two = member('one'), member('two')
for store in one, two:
    say('touch_member', bool(store.touch_member({'conn_url': 'postgres://127.0.0.1/db', 'state': 'running'})))
    say('initialize', bool(store.initialize(sysid='42')))
    say('attempt_to_acquire_leader', bool(store.attempt_to_acquire_leader()))
seen_by(one, lambda c: c.leader)
say('update_leader', bool(one.update_leader(1000)))
say('set_history_value', bool(one.set_history_value('[[1, 1000, "start"]]')))
say('write_sync_state', bool(one.write_sync_state('one', ['two'])))
say('manual_failover', bool(two.manual_failover('one', 'two')))
say('set_config_value', bool(one.set_config_value('{"loop_wait": 10}')))
c = seen_by(two, lambda c: c.config)
say('cluster', (c.initialize, c.leader.name, c.leader.index, c.last_lsn, sorted(m.name for m in c.members), c.config.data, c.sync.leader, c.failover.candidate))
say('set_config_value, outdated', bool(two.set_config_value('{}', 1)))
say('delete_sync_state', bool(two.delete_sync_state(c.sync.index)))
seen_by(one, lambda c: c.config)
threading.Timer(0.2, one.delete_leader).start()
say('watch', bool(two.watch(c.leader.index, 60)))
seen_by(two, lambda c: not c.leader)
say('attempt_to_acquire_leader', bool(two.attempt_to_acquire_leader()))
say('leader', seen_by(one, lambda c: c.leader and c.leader.name == 'two').leader.index)
say('lease_keepalive', two._client.lease_keepalive(two._lease))
say('delete_cluster', bool(two.delete_cluster()))
say('members', seen_by(one, lambda c: not c.members).members)
os._exit(0)  # the threads of the caches do not end
