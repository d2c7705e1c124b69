package features

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// Above the quota, writes that need more space are refused on every member and all others work,
// until space is freed or the quota is raised.
func TestQuota(t *testing.T) {
	t.Parallel()
	c := wire.MustDial(t, serve(t, "--quota-bytes", "1mb").Addr)
	ask := func(args ...string) string { return c.Ask(t, args...).String() }
	if got := ask("RAFT", "ALARM", "LIST"); got != "[]" {
		t.Errorf("alarms at the start: %s", got)
	}
	value := make([]byte, 300<<10)
	filled := 0
	process.Await(t, "NOSPACE", func() bool {
		filled++
		rand.NewChaCha8([32]byte{byte(filled)}).Read(value) // which cannot be compressed
		reply := ask("SET", "k", string(value))
		ask("SAVE") // data that is only in memory takes no disk space yet
		return strings.Contains(reply, "NOSPACE")
	})
	if got := ask("RAFT", "ALARM", "LIST"); !strings.Contains(got, "NOSPACE") {
		t.Errorf("alarms after %d writes: %s", filled, got)
	}
	for _, works := range [][]string{{"GET", "k"}, {"DEL", "other"}, {"COMPACT", "1"}} {
		if got := ask(works...); strings.Contains(got, "(error)") {
			t.Errorf("%v = %s", works, got)
		}
	}
	ask("CONFIG", "SET", "quota-bytes", "1gb")
	process.Await(t, "room by a larger quota", func() bool { return ask("SET", "k2", "v") == "OK" })
	if got := ask("RAFT", "ALARM", "LIST"); got != "[]" {
		t.Errorf("alarms with room: %s", got)
	}
	ask("CONFIG", "SET", "quota-bytes", "1mb")
	process.Await(t, "NOSPACE again", func() bool { return strings.Contains(ask("SET", "k2", "v"), "NOSPACE") })
	if got := ask("RAFT", "ALARM", "DISARM", "nospace"); got != "(integer) 1" {
		t.Errorf("DISARM = %s", got)
	}
	if got := ask("RAFT", "ALARM", "DISARM", "FIRE"); !strings.Contains(got, "the alarms are") {
		t.Errorf("DISARM of no alarm = %s", got)
	}
	process.Await(t, "the reason is still there", func() bool { return strings.Contains(ask("RAFT", "ALARM", "LIST"), "NOSPACE") })
}
