// Package etcd runs etcd's clients against the program and against etcd, and compares them call by
// call: etcdctl, the Go client with its locks and elections, Patroni's store class, JSON, and
// random requests. It also moves data from etcd and back. It is a module of its own, so that the
// client library is no dependency of the server.
//
//	apt-get install etcd-server etcd-client patroni python3-etcd
//	go test .                     the short form
//	make etcd                     many more random requests, with a new seed
package etcd
