apiVersion: v2
name: redoubt
description: A Redis-protocol server with etcd's guarantees, as one Raft group or several shards
type: application
version: 0.15.0
appVersion: 0.15.0
kubeVersion: ">=1.26.0-0"
home: https://github.com/redoubt-db/redoubt
