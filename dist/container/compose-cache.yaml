# A cache of three nodes behind one address, on one machine: docker compose -f dist/container/compose-cache.yaml up
# Other services of this file connect to cache:6379. On this machine, use redis-cli -p 6380, and http://localhost:9121/console/.
# The network of this file is theirs alone and the ports are open to this machine only, so there is no password.
name: redoubt-cache

x-node: &node
  build:
    context: ../..
    dockerfile: dist/container/Containerfile
  image: redoubt:0.15.0
  restart: on-failure
  stop_grace_period: 60s # at least shutdown-delay + 10 s

services:
  node1:
    <<: *node
    command: /cache.conf --bind * --raft-bind * --protected-mode no --cluster-announce-ip node1 --initial-cluster node1:6379,node2:6379,node3:6379
    volumes: ["data1:/data", "../cache.conf:/cache.conf:ro"]
    ports: ["127.0.0.1:9121:9121"]
  node2:
    <<: *node
    command: /cache.conf --bind * --raft-bind * --protected-mode no --cluster-announce-ip node2 --initial-cluster node1:6379,node2:6379,node3:6379
    volumes: ["data2:/data", "../cache.conf:/cache.conf:ro"]
  node3:
    <<: *node
    command: /cache.conf --bind * --raft-bind * --protected-mode no --cluster-announce-ip node3 --initial-cluster node1:6379,node2:6379,node3:6379
    volumes: ["data3:/data", "../cache.conf:/cache.conf:ro"]
  cache:
    image: haproxy:3.0
    restart: on-failure
    # dist/haproxy.cfg, with the names of the nodes. A node may get another address when it restarts.
    # The clients get 10,000 connections, and the checks the rest.
    command:
      - sh
      - -ec
      - |
        sed -E 's/127.0.0.1:6380/:6379 maxconn 10000/; s/10.0.0.(.:6379)/node\1 resolvers default/' /haproxy.cfg >/tmp/haproxy.cfg
        exec haproxy -W -db -n 10100 -f /tmp/haproxy.cfg
    volumes: ["../haproxy.cfg:/haproxy.cfg:ro"]
    ports: ["127.0.0.1:6380:6379"]
    depends_on: [node1, node2, node3]

volumes:
  data1:
  data2:
  data3:
