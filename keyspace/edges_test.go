package keyspace

import (
	"math"
	"strconv"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Each of these tests guards one condition that no other test checks.

// TestExpireNow: a deadline at this very millisecond deletes the key in the same request.
func TestExpireNow(t *testing.T) {
	r := newRig(t, 1)
	r.apply(1000, func(tx *Tx) { tx.Put([]byte("a"), text(0), nil) })
	r.apply(1000, func(tx *Tx) {
		applied := tx.Expire([]byte("a"), 1000, 0)
		if list := tx.Changes(); !applied || len(list) != 1 || list[0].Kind != mvcc.ChangeDelete {
			t.Errorf("Expire(a, now) = %v, with the changes %+v, want one deletion", applied, list)
		}
	})
}

// TestLeaseExpiresByLogTime: a lease expires when log time reaches its deadline, and not when a
// proposer's clock does.
func TestLeaseExpiresByLogTime(t *testing.T) {
	r := newRig(t, 1)
	r.apply(1000, func(tx *Tx) {
		if _, err := tx.Grant(5, 10); err != nil {
			t.Fatal(err)
		}
	})
	for _, step := range []struct {
		now   int64
		there bool
	}{{1009, true}, {1010, false}} {
		r.apply(step.now, func(tx *Tx) {
			tx.SetTTLBase(9000)
			if tx.RevokeDue(5); tx.HasLease(5) != step.there {
				t.Errorf("at %d of log time the lease is there: %v, want %v", step.now, !step.there, step.there)
			}
		})
	}
}

// TestRevokeInOrder: the keys of a lease are deleted in the order of their names, whatever handles
// they have on this member.
func TestRevokeInOrder(t *testing.T) {
	r := newRig(t, 1)
	r.apply(1000, func(tx *Tx) {
		if _, err := tx.Grant(5, 10); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"b", "c", "a"} {
			tx.Put([]byte(key), mvcc.KeyAttrs{Type: mvcc.String, LeaseID: 5}, nil)
		}
	})
	r.apply(1001, func(tx *Tx) {
		if n, err := tx.Revoke(5); n != 3 || err != nil {
			t.Errorf("Revoke(5) = %d, %v, want 3", n, err)
		}
		order := ""
		for _, c := range tx.Changes() {
			order += string(c.Key)
		}
		if order != "abc" {
			t.Errorf("the keys go in the order %s, want abc", order)
		}
	})
}

// TestPutAfterExpiredPut: a value that was written with a deadline in the past has expired when the
// same request writes the key again.
func TestPutAfterExpiredPut(t *testing.T) {
	r := newRig(t, 1)
	r.apply(1000, func(tx *Tx) {
		tx.Put([]byte("a"), text(999), nil)
		tx.Put([]byte("a"), text(0), nil)
		if list := tx.Changes(); len(list) != 3 || list[1].Kind != mvcc.ChangeDelete || list[2].ExistedBefore {
			t.Errorf("the changes are %+v, want a value, its end, and another", list)
		}
	})
}

// TestSmallestMemberSetsBounds: the member with the least memory sets the bound, whatever order a
// map has its members in.
func TestSmallestMemberSetsBounds(t *testing.T) {
	config := map[string]string{}
	for node := range uint64(50) {
		config[MemberMemoryDirective(node)] = strconv.FormatUint(1000*(50-node), 10)
	}
	if got := boundsOf(config).resultBytesMax; got != 1000/resultMemoryDivisor {
		t.Errorf("the bound is %d, want %d", got, 1000/resultMemoryDivisor)
	}
}

// TestRemoveWithMinInt64Count: LREM with the smallest possible count removes all matches from the
// right.
func TestRemoveWithMinInt64Count(t *testing.T) {
	r := newRig(t, 1)
	r.apply(1000, func(tx *Tx) {
		l, err := tx.List([]byte("l"))
		if err != nil {
			t.Fatal(err)
		}
		l.Push(Right, []byte("x"), []byte("y"), []byte("x"))
		if n := l.Remove(math.MinInt64, []byte("x")); n != 2 {
			t.Errorf("%d items were removed, want 2", n)
		}
	})
}
