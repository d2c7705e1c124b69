package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// own is etcd's client library with its defaults: its balancer, its retries and its tokens around
// every call.
type own struct{ client *clientv3.Client }

func dialOwn(ctx context.Context, addr string) (store, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}})
	if err != nil {
		return nil, err
	}
	return own{c}, connect(ctx, c.ActiveConnection())
}

func (o own) put(key, value string) error {
	_, err := o.client.Put(context.Background(), key, value)
	return err
}

func (o own) read(key string) (int, error) {
	r, err := o.client.Get(context.Background(), key)
	if err != nil {
		return 0, err
	}
	return len(r.Kvs), nil
}

func (o own) close() { o.client.Close() }
