// Package kubernetes runs the tests of Kubernetes' etcd3 store and watch cache against the program:
// make kubernetes.
//
// They are the tests of the module k8s.io/apiserver, unchanged. They start their server by etcd's
// package embed, and go.mod puts the folder standin in its place.
package kubernetes

// The imports keep the packages that are tested in go.mod.
import (
	_ "k8s.io/apiserver/pkg/storage/cacher"
	_ "k8s.io/apiserver/pkg/storage/etcd3"
	_ "k8s.io/apiserver/pkg/storage/etcd3/testing"
)
