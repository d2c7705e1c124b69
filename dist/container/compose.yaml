# Three nodes on one machine, to try a cluster: docker compose -f dist/container/compose.yaml up
# redis-cli -p 7001 set greeting hello; stop one of them, and ask another.
# The network of this file is theirs alone and the ports are open to this machine only, so there is no password.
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
    hostname: node1
    command: ["--raft-bind", "*", "--protected-mode", "no", "--auto-repair", "yes", "--no-leader-timeout", "2000", "--cluster-announce-ip", "node1", "--initial-cluster", "node1:6379,node2:6379,node3:6379"]
    ports: ["127.0.0.1:7001:6379"]
    volumes: ["data1:/data"]
  node2:
    <<: *node
    hostname: node2
    command: ["--raft-bind", "*", "--protected-mode", "no", "--auto-repair", "yes", "--no-leader-timeout", "2000", "--cluster-announce-ip", "node2", "--initial-cluster", "node1:6379,node2:6379,node3:6379"]
    ports: ["127.0.0.1:7002:6379"]
    volumes: ["data2:/data"]
  node3:
    <<: *node
    hostname: node3
    command: ["--raft-bind", "*", "--protected-mode", "no", "--auto-repair", "yes", "--no-leader-timeout", "2000", "--cluster-announce-ip", "node3", "--initial-cluster", "node1:6379,node2:6379,node3:6379"]
    ports: ["127.0.0.1:7003:6379"]
    volumes: ["data3:/data"]

volumes:
  data1:
  data2:
  data3:
