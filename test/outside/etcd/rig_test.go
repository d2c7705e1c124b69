package etcd

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// waitTimeout is for things that take a moment on a machine without other work.
const waitTimeout = 2 * time.Minute

var program string

func TestMain(m *testing.M) { os.Exit(process.BuildAndRun(m, &program)) }

// must panics on an error, so that calls can be nested.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func local(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// startRedoubt returns the address of etcd-port of a new node.
func startRedoubt(t *testing.T, more ...string) string {
	address, _ := startRedoubtIn(t, t.TempDir(), more...)
	return address
}

func startRedoubtIn(t *testing.T, dir string, more ...string) (address string, s *process.Server) {
	port := must(process.FreePort())
	more = append(more, "--bind", "127.0.0.1", "--etcd-port", strconv.Itoa(port))
	s = process.MustStart(t, process.Command(program), process.MustPort(t), dir, more...)
	return local(port), s
}

// startEtcd returns the address of a new etcd.
func startEtcd(t *testing.T) string { return startEtcdIn(t, t.TempDir()) }

func startEtcdIn(t *testing.T, dir string) string {
	need.Program(t, "etcd")
	port := must(process.FreePort())
	client, peer := "http://"+local(port), "http://"+local(must(process.FreePort()))
	s := must(process.Launch("etcd --data-dir {dir} --name one --bcrypt-cost 4", port, dir,
		"--initial-cluster", "one="+peer,
		"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls",
		peer))
	t.Cleanup(s.Kill)
	if _, err := dial(t, local(port)).Get(within(t), "ready"); err != nil {
		t.Fatalf("%v\n%s", err, s.Tail())
	}
	return local(port)
}

func dial(t *testing.T, addresses ...string) *clientv3.Client {
	c := must(clientv3.New(clientv3.Config{Endpoints: addresses, Logger: zap.NewNop()}))
	t.Cleanup(func() { c.Close() })
	return c
}

// same runs a scenario on a new etcd and on a new node. It must record the same results on both.
func same(t *testing.T, scenario func(address string, note func(...any))) {
	t.Parallel()
	var notes [2][]string
	for i, address := range []string{startEtcd(t), startRedoubt(t)} {
		scenario(address, func(what ...any) { notes[i] = append(notes[i], fmt.Sprintln(what...)) })
	}
	if len(notes[0]) == 0 || len(notes[0]) != len(notes[1]) {
		t.Errorf("%d notes with etcd, and %d here", len(notes[0]), len(notes[1]))
	}
	for i, wrong := 0, 0; i < min(len(notes[0]), len(notes[1])) && wrong < 5; i++ {
		if notes[0][i] != notes[1][i] {
			wrong++
			t.Errorf("note %d\netcd: %shere: %s", i, notes[0][i], notes[1][i])
		}
	}
	t.Logf("%d notes", len(notes[0]))
}
