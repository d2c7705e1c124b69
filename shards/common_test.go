package shards

import (
	"fmt"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

func TestCommonStateWithFailingShard(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		first.answer("COMMON", refused)
		second.want(errOf(second.RunCommon(argsOf("FUNCTION FLUSH"))), errOutcomeUnknown.Error())

		second.answer("COPY", silence)
		stopped := first.members[1].process.cluster
		stopped.Stop()
		for c, want := range map[*Cluster]time.Duration{first.Cluster: helloTimeout, stopped: 0} {
			began := time.Now()
			c.propagateCommon(first.table())
			if waited := time.Since(began); waited != want {
				t.Errorf("a change waits %v for a silent shard, want %v", waited, want)
			}
		}
	})
}

func TestOnlySameLibraryCanBeRestoredAgain(t *testing.T) {
	playSteps(t, func(first, _, _ stepNode) {
		restore := func(result int) error {
			code := fmt.Sprintf("#!lua name=l\nredis.register_function('f', function() return %d end)", result)
			return errOf(first.RunCommon(append(argsOf("FUNCTION RESTORE"), rdb.AppendFunctions(nil, []string{code}))))
		}
		first.succeeds(restore(1))
		first.succeeds(restore(1))
		first.want(restore(2), "already exists")
		first.answer("FUNCTION", refused)
		first.want(errOf(first.RunCommon(argsOf("FUNCTION LOAD"))), "refused")
	})
}

func TestChangeOfOutdatedUsersConflicts(t *testing.T) {
	playSteps(t, func(_, second, _ stepNode) {
		reply, err := second.ProposeUsers(simulate.Args(command.ChangeUsers, "99", "u", "user u on"))
		second.succeeds(err)
		second.want(reply, usersConflictReply)
	})
}

func TestRevocationsReachAllShards(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		for _, at := range []stepNode{first, second} {
			_, serial := at.usersSerial()
			at.succeeds(errOf(at.ProposeUsers(simulate.Args(command.ChangeUsers, string(serial), keyspace.RevokedPrefix, at.address))))
			second.succeeds(second.copyCommon())
			for _, n := range []stepNode{first, second} {
				n.succeeds(withReadLock(n.machine, func(s *keyspace.Space) { n.want(s.UserLine(keyspace.RevokedPrefix), at.address) }))
			}
		}
	})
}

// A shard copies a newer state than the one that it has heard of, and then that change is undone.
func TestUndoneChangeReachesShard(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		setUser := func(line string) { // as a startup does, which tells no other shard
			_, serial := first.usersSerial()
			first.succeeds(errOf(first.submit(0, simulate.Args(command.ChangeUsers, string(serial), "u", line)...)))
		}
		poll := func() { second.succeeds(errOf(second.fetchHello(first.table().Self, true))) }
		setUser("user u off")
		poll()
		setUser("user u on")
		second.succeeds(second.syncCommon(second.table()))
		setUser("user u off")
		poll()
		second.succeeds(second.syncCommon(second.table()))
		second.succeeds(withReadLock(second.machine, func(s *keyspace.Space) { second.want(s.UserLine("u"), "user u off") }))
	})
}

// Shards of two releases never have the same hash.
func TestStateOfOtherReleaseIsCopiedOnce(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		data := slot.Encode(&keyspace.ClusterWideState{})
		first.answer("COMMON", resp.Array(resp.Bulk(slot.Encode(peerResponse{Data: data}))))
		second.succeeds(errOf(second.fetchHello(first.table().Self, true)))
		before := second.table().CommonSyncs
		for _, helloHash := range []uint64{1, 1, xxhash.Sum64(data), xxhash.Sum64(data)} { // at first the HELLO is outdated
			second.withPeer(first.table().Self, func(p *peerShard) { p.lastStatus.CommonHash = helloHash })
			second.succeeds(second.syncCommon(second.table()))
		}
		if copies := second.table().CommonSyncs - before; copies != 1 {
			t.Errorf("the state was copied %d times", copies)
		}
	})
}
