package server

import (
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
)

func TestCorruptMemberIsRepaired(t *testing.T) {
	t.Parallel()
	t.Run("follower", func(t *testing.T) { testCorruptMember(t, false) })
	t.Run("leader", func(t *testing.T) { testCorruptMember(t, true) })
}

func testCorruptMember(t *testing.T, isLeader bool) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		nodes := openThree(t, "--content-check-period", "500")
		bad, oldID := nodes[2], nodes[2].replica.ID()
		var restarts atomic.Int32
		reopen := func() error {
			bad.Close()
			set, _, err := conf.Load([]string{"--port", strconv.Itoa(bad.port), "--bind", "127.0.0.1", "--dir", bad.dir,
				"--auto-repair", "yes", "--content-check-period", "500"}, nil)
			if err != nil {
				return err
			}
			srv, err := Open(Options{Conf: set, Log: slog.New(slog.NewTextHandler(bad.log, nil)), Host: hostOf(t),
				Restart: func(string) { restarts.Add(1) }})
			if err == nil {
				bad.Server = srv
			}
			return err
		}
		if err := reopen(); err != nil {
			t.Fatal(err)
		}
		process.Await(t, "the member has its role", func() bool {
			return !isLeader || bad.do(t, "RAFT TRANSFER "+bad.addr()).Err() == nil
		})
		bad.do(t, "SET k right")
		inMemory(func(s *mvcc.Store, ks mvcc.KeyspaceID) []byte {
			it, _ := s.View().Lookup(ks, []byte("k"))
			return it.Value
		})(t, bad)
		process.Await(t, "the member asks for a restart", func() bool { return restarts.Load() == 1 })
		process.Await(t, "another member leads", func() bool { return !bad.replica.Leader().IsSelf })
		if err := reopen(); err == nil || restarts.Load() != 2 {
			t.Fatalf("Open = %v, with %d restarts; want the files set aside", err, restarts.Load())
		}
		if err := reopen(); err != nil {
			t.Fatal(err)
		}
		process.Await(t, "three voters and no CORRUPT", func() bool {
			return len(bad.replica.Membership().Voters) == 3 && len(bad.machine.Alarms()) == 0
		})
		if got := bad.do(t, "GET k").Text; got != "right" || bad.replica.ID() == oldID {
			t.Errorf("GET k = %q, and the ID %x was %x", got, bad.replica.ID(), oldID)
		}
		if alarms := bad.do(t, "RAFT ALARM LIST").String(); !strings.Contains(alarms, "differs from that of a quorum") {
			t.Errorf("the alarms are %s", alarms)
		}
	})
}
