package large

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/mvcc"
)

func keysIn(db uint32, name string) []mvcc.ReadSetKey {
	return []mvcc.ReadSetKey{{DB: db, Key: []byte(name)}}
}

func TestLocksDelayTheirWriters(t *testing.T) {
	for want, lock := range map[string]func(*KeyLocks){
		"":                func(l *KeyLocks) { l.Set(7, nil, true) }, // a keep-alive after the job's end
		"1a":              func(l *KeyLocks) { l.Set(7, keysIn(1, "a"), true) },
		"1 1a 1b":         func(l *KeyLocks) { l.SetDatabase(7, 1) },
		"0 0a 0b 1 1a 1b": func(l *KeyLocks) { l.SetDatabase(7, mvcc.AllDatabases) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var l KeyLocks
			var woken []string
			lock(&l)
			for db := range uint32(2) {
				wake := func(key string) func() { return func() { woken = append(woken, fmt.Sprint(db, key)) } }
				if l.DelayIfDatabaseLocked(db, wake("")) != l.IsDatabaseLocked(db) {
					t.Errorf("%q: the two checks of database %d differ", want, db)
				}
				l.DelayIfLocked(db, []byte("a"), wake("a"))
				l.DelayIfLocked(db, []byte("b"), wake("b"))
			}
			if l.Set(8, nil, false); woken != nil || l.Any() != (want != "") {
				t.Errorf("%q: the end of another job wakes %q; locked: %v", want, woken, l.Any())
			}
			if l.Set(7, nil, false); strings.Join(woken, " ") != want || l.Any() {
				t.Errorf("the job's end wakes %q, want %q; locked: %v", woken, want, l.Any())
			}
		})
	}
}

func TestJobWaitsUntilLockExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l KeyLocks
		start := time.Now()
		l.acquire(t.Context(), 1, keysIn(0, "a"))
		if l.acquire(t.Context(), 2, keysIn(0, "b")); time.Since(start) != 0 {
			t.Error("a job waits for one with other keys")
		}
		time.AfterFunc(time.Second, func() { l.Set(1, nil, true) })
		l.acquire(t.Context(), 3, keysIn(0, "a"))
		if waited := time.Since(start); waited != time.Second+lockTTL || !l.DelayIfLocked(0, []byte("a"), func() {}) {
			t.Errorf("the job has waited for %v, want it to have the key %v after the last keep-alive", waited, lockTTL)
		}
	})
}
