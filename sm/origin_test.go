package sm

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/keyspace"
)

// by appends a command of a client.
func (b *batch) by(client, line string) *batch {
	b.body = b.local.SwitchClient(b.body, client)
	return b.command(line)
}

func (r *rig) origin(revision uint64) keyspace.Origin {
	view := r.m.Space().View(0, 0, 0, false)
	origins := view.Origins()
	return origins.At(revision)
}

// TestOrigins checks that a revision keeps its client, node and time across restarts and snapshots.
// Requests that change nothing get no origin, nor do those whose entry names no client.
func TestOrigins(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.do("PUT k old")
	r.do(fmt.Sprint(SemanticsCommand, " ", keyspace.SemanticsOfOrigins))
	r.do(" MEMBER 7 r:1 c:1 ams-1")
	r.now = 5000
	r.run((&batch{}).by("web", "PUT a 1").by("web", "PUT a 2").by("bot", "DROP nothing").by("bot", "DROP a").by("web", "PUT a 3"))
	r.do("PUT k new")
	r.now = 6000
	b := (&batch{}).by("bot", "PUT a 4")
	b.body = b.local.SwitchClient(b.body, "web")
	b.add(AppendMulti(b.body, nil, []MultiCommand{{Args: words("PUT a 5")}, {Args: words("PUT b 5")}}), LocalOp{})
	r.run(b)

	check := func(when string) {
		t.Helper()
		for i, want := range []keyspace.Origin{{}, {},
			{ClientName: "web", NodeName: "ams-1", UnixSecond: 5}, {ClientName: "web", NodeName: "ams-1", UnixSecond: 5},
			{ClientName: "bot", NodeName: "ams-1", UnixSecond: 5}, {ClientName: "web", NodeName: "ams-1", UnixSecond: 5},
			{NodeName: "ams-1", UnixSecond: 5}, {ClientName: "bot", NodeName: "ams-1", UnixSecond: 6},
			{ClientName: "web", NodeName: "ams-1", UnixSecond: 6}, {},
		} {
			if got := r.origin(uint64(i)); got != want {
				t.Errorf("%s, revision %d is by %+v, want %+v", when, i, got, want)
			}
		}
	}
	check("at first")
	r.reopen()
	check("after a restart")

	source, err := r.m.Prepare()
	if err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	if err := source.WriteTo(&snapshot, nil); err != nil {
		t.Fatal(err)
	}
	source.Close()
	r = newRig(t, vfs.NewMem())
	r.do("PUT other 1")
	if err := r.m.Recover(&snapshot, nil); err != nil {
		t.Fatal(err)
	}
	check("from a snapshot")
}

// BenchmarkOrigins applies batches of 50 writes, as if of a version without names, of one client,
// and of 50 clients.
func BenchmarkOrigins(b *testing.B) {
	for _, clients := range []int{0, 1, 50} {
		b.Run(fmt.Sprint(clients), func(b *testing.B) {
			r := newRig(b, vfs.NewMem())
			if clients > 0 {
				r.do(fmt.Sprint(SemanticsCommand, " ", keyspace.SemanticsOfOrigins))
			}
			value := []byte("a value of 64 bytes, as that of many clients is, or even longer")
			var body []byte
			for n := 0; b.Loop(); n++ {
				body = body[:0]
				var l LocalBatch
				for i := range 50 {
					if clients > 0 {
						body = l.SwitchClient(body, workers[i%clients])
					}
					body = AppendCommand(body, 0, [][]byte{[]byte("PUT"), fmt.Append(nil, "key:", (n*7919+i*104729)%100_000), value})
				}
				r.apply(SealBatch(nil, r.header(50), body))
			}
		})
	}
}

var workers = func() (names []string) {
	for i := range 50 {
		names = append(names, fmt.Sprint("worker-", i))
	}
	return names
}()
