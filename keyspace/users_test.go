package keyspace

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// TestChangeUsers: a change has an effect only if its proposer has seen the previous change. It can
// be rolled back as a whole, and survives a restart.
func TestChangeUsers(t *testing.T) {
	r := newRig(t, 1)
	users := func(s *Space) string {
		list, serial := s.Users()
		return fmt.Sprint(list, serial)
	}
	r.apply(1000, func(tx *Tx) {
		if err := tx.ChangeUsers(0, []User{{"b", "b on"}, {"a", "a off"}, {" note", "x"}}); err != nil {
			t.Error(err)
		}
		if err := tx.ChangeUsers(0, []User{{"c", "c on"}}); !errors.Is(err, ErrUsersChanged) {
			t.Errorf("a change on top of an old state: %v", err)
		}
		mark := tx.Mark()
		if err := tx.ChangeUsers(1, []User{{"a", ""}, {"b", "b off"}, {"c", "c on"}, {"c", ""}}); err != nil || tx.UserLine("a") != "" ||
			tx.UserLine("b") != "b off" {
			t.Errorf("behind a change: a is %q, b is %q, %v", tx.UserLine("a"), tx.UserLine("b"), err)
		}
		tx.Rollback(mark)
		if got := users(r.space); got != "[{ note x} {a a off} {b b on}] 1" {
			t.Errorf("once taken back there are %s", got)
		}
		if err := tx.ChangeUsers(1, []User{{"a", strings.Repeat("x", usersBytesMax)}}); !errors.Is(err, ErrUsersFull) {
			t.Errorf("more than there may be: %v", err)
		}
	})
	if got := fmt.Sprint(r.space.TakeUserChanges(), r.space.TakeUserChanges()); got != "[{b b on} {a a off} { note x}] []" {
		t.Errorf("the changes told of are %s", got)
	}
	if again := Open(r.store); users(again) != users(r.space) || again.users.totalBytes != r.space.users.totalBytes {
		t.Errorf("opened again there are %s, before %s", users(again), users(r.space))
	}
}
