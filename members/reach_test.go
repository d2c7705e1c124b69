package members

import (
	"errors"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestContactsMustReachRaft(t *testing.T) {
	for _, c := range []struct {
		options, contact string // checkReach connects to nobody
		refused          bool
	}{
		{"", "127.0.0.2:1", false},
		{"", "localhost:1", false},
		{"", "203.0.113.7:1", true},
		{"--raft-bind *", "203.0.113.7:1", false},
		{"--cluster-announce-ip proxy", "203.0.113.7:1", false},
	} {
		set, _, err := conf.Load(strings.Fields(c.options), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := New(Options{Conf: set}).checkReach([]string{c.contact}); (err != nil) != c.refused {
			t.Errorf("%q with the contact %s: %v", c.options, c.contact, err)
		}
	}
}

func TestUnnamedNodeJoinsInitialCluster(t *testing.T) {
	t.Parallel()
	first := newNodeSite(t)
	a := first.open(t, "--initial-cluster", first.addr())
	b := newNodeSite(t).open(t, "--initial-cluster", first.addr())
	if a.replica.Cluster() != b.replica.Cluster() {
		t.Error("the second node formed a cluster of its own")
	}
}

func TestInitialClusterAfterFirstStart(t *testing.T) {
	t.Parallel()
	p, q := newNodeSite(t), newNodeSite(t)
	p.open(t).close()
	q.open(t)
	n := p.open(t, "--initial-cluster", p.addr()+","+q.addr())
	err := process.Until(testTimeout, func() error {
		if list := n.Alarms(); len(list) != 1 || list[0].Name != Foreign || !strings.Contains(list[0].Reason, q.addr()) {
			return errors.New("no alarm names the other cluster")
		}
		return nil
	})
	if err != nil {
		t.Error(err, n.Alarms())
	}
}
