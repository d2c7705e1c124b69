// Package etcd runs etcd's clients against the program and against etcd, and compares them call by
// call: etcdctl, the Go client with its locks and elections, Patroni's store class, JSON, and
// random requests. It also moves data from etcd and back.
//
//	apt-get install etcd-server etcd-client patroni python3-etcd
//	make suite NAME=outside/etcd ARGS="-requests 30000 -seed 0"
package etcd
