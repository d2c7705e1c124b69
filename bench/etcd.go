package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// This file drives Redoubt and etcd with the same client: the gRPC stubs of etcd's API.

const (
	etcdKeys        = 2000
	etcdValueBytes  = 256
	etcdConnections = 4 // shared by the clients
)

type etcdWorkload struct {
	name    string
	clients int
	request func(ctx context.Context, kv pb.KVClient, key int)
}

var etcdWorkloads = []etcdWorkload{
	{"Put, 64 clients", 64, etcdPut},
	{"Put, one client", 1, etcdPut},
	{"linearizable Range, 64 clients", 64, etcdRange},
	{"linearizable Range, one client", 1, etcdRange},
}

func etcdPut(ctx context.Context, kv pb.KVClient, key int) {
	value := make([]byte, etcdValueBytes)
	must(rand.Read(value))
	must(kv.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "key:", key), Value: value}))
}

func etcdRange(ctx context.Context, kv pb.KVClient, key int) {
	if len(must(kv.Range(ctx, &pb.RangeRequest{Key: fmt.Append(nil, "key:", key)})).Kvs) != 1 {
		check(fmt.Errorf("key %d is missing", key))
	}
}

func (b *bench) etcdAPI() {
	b.pairHeader("Redoubt", "etcd")
	for _, w := range etcdWorkloads {
		if b.only.MatchString(w.name) {
			b.pairRow(w.name, b.prepareEtcd(w, b.startWithEtcdPorts), b.prepareEtcd(w, b.startEtcd))
		}
	}
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func (b *bench) startWithEtcdPorts() (servers group, addrs []string) {
	rig := b.newRig(redoubt)
	var join []string
	for range 3 {
		node, port := must(rig.Add()), must(process.FreePort())
		node.Args = []string{"--etcd-port", strconv.Itoa(port)}
		check(node.Start(join...))
		join = []string{"--join", rig.Nodes[0].Addr()}
		addrs = append(addrs, loopback(port))
	}
	check(rig.AwaitVoters(3))
	return b.members(rig), addrs
}

func (b *bench) startEtcd() (servers group, addrs []string) {
	const command = "etcd --data-dir {dir} --listen-client-urls http://127.0.0.1:{port} --advertise-client-urls http://127.0.0.1:{port}"
	var members []string
	for i := range 3 {
		members = append(members, fmt.Sprintf("n%d=http://%s", i, loopback(must(process.FreePort()))))
	}
	for _, member := range members {
		name, peer, _ := strings.Cut(member, "=")
		srv := must(process.Launch(command, must(process.FreePort()), b.tempDir(), "--name", name,
			"--initial-cluster", strings.Join(members, ","), "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer))
		b.onCleanUp(srv.Kill)
		servers = append(servers, srv)
		addrs = append(addrs, srv.Addr)
	}
	return servers, addrs
}

func (b *bench) dialGRPC(addr string) *grpc.ClientConn {
	conn := must(grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()))
	b.onCleanUp(func() { conn.Close() })
	return conn
}

func (b *bench) etcdLeader(ctx context.Context, addrs []string) (leader string) {
	await("a leader", func() bool {
		for _, addr := range addrs {
			conn := b.dialGRPC(addr)
			status, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
			conn.Close()
			if err == nil && status.Leader == status.Header.MemberId {
				leader = addr
			}
		}
		return leader != ""
	})
	return leader
}

// prepareEtcd is [bench.prepare] for etcd's API.
func (b *bench) prepareEtcd(w etcdWorkload, start func() (group, []string)) *load {
	// A deadline would be sent with each request, and cost the server a timer.
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(waitMax+2*time.Duration(b.rounds)*b.slice, cancel)
	servers, addrs := start()
	leader := b.etcdLeader(ctx, addrs)
	var stubs [etcdConnections]pb.KVClient
	for i := range stubs {
		stubs[i] = pb.NewKVClient(b.dialGRPC(leader))
	}
	const writers = 64
	keys := b.scaled(etcdKeys)
	parallel(writers, func(i int) {
		for key := i; key < keys; key += writers {
			etcdPut(ctx, stubs[i%len(stubs)], key)
		}
	})
	l := &load{servers: servers}
	for i := range w.clients {
		key := i * keys / w.clients
		l.clients = append(l.clients, func() int {
			key = (key + 1) % keys
			w.request(ctx, stubs[i%len(stubs)], key)
			return 1
		})
	}
	return l
}
