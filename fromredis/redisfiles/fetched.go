package redisfiles

import (
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// This file accepts the copy that a client fetches with SYNC as the node's own work. Otherwise each
// `redis-cli --rdb dump.rdb` in the data directory would leave a file that is set aside.
//
// A copy counts only if it arrives under the dump's name at once, and before a later fetch.
// Otherwise it may be a restored backup, which a save must not overwrite.

const arrivalDelayMax = 10 * time.Second

// fetchedCopy is a copy that a client may yet store as the dump.
type fetchedCopy struct {
	fingerprint string
	bytes       int64
	sentAt      time.Time // zero until then; guarded by fetchedCopies.mu
}

// hasArrived allows bytes after the copy, since redis-cli does not truncate a longer file.
func (c *fetchedCopy) hasArrived(s settings) bool {
	file, err := os.Open(s.path(s.dumpName))
	if err != nil {
		return false
	}
	defer file.Close()
	sum, _ := rdbFingerprint(file, c.bytes)
	var stat unix.Stat_t
	if unix.Stat(file.Name(), &stat) != nil {
		return false
	}
	arrivedAt := time.Unix(stat.Ctim.Unix())
	return sum == c.fingerprint && (c.sentAt.IsZero() || arrivedAt.Sub(c.sentAt) < arrivalDelayMax)
}

type fetchedCopies struct {
	mu   sync.Mutex
	list []*fetchedCopy
}

// NoteExport is called with the copy for a client, and its result when that has been sent. Any
// goroutine may call both.
func (k *Keeper) NoteExport(file io.ReaderAt, size int64) (onSent func()) {
	sum, ok := rdbFingerprint(file, size)
	if !ok {
		return func() {}
	}
	s, f, added := settingsOf(k.conf), &k.fetched, &fetchedCopy{fingerprint: sum, bytes: size}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = slices.DeleteFunc(f.list, func(c *fetchedCopy) bool { return !c.sentAt.IsZero() && !c.hasArrived(s) })
	f.list = append(f.list, added)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		added.sentAt = time.Now()
	}
}

// take removes and returns a copy that has arrived, or nil.
func (f *fetchedCopies) take(s settings) *fetchedCopy {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, c := range f.list {
		if c.hasArrived(s) {
			f.list = slices.Delete(f.list, i, i+1)
			return c
		}
	}
	return nil
}

// adoptFetchedDump records a fetched copy under the dump's name as a dump that a client has asked
// for. It reports whether it has. It needs mu.
func (k *Keeper) adoptFetchedDump(s settings) bool {
	r, fetched := &k.record, k.fetched.take(s)
	if fetched == nil {
		return false
	}
	if slices.Contains(r.Own, fileVersion{s.dumpName, fetched.fingerprint}) { // a save may write the same bytes
		k.statesAtStart[s.dumpName] = s.state(s.dumpName) // this is no restore
		return false
	}
	dump, size := fileVersion{s.dumpName, fingerprint(s.path(s.dumpName))}, s.bytes(s.dumpName)
	r.Own = slices.DeleteFunc(r.Own, func(f fileVersion) bool { return f.Name == dump.Name })
	r.Own = append(r.Own, dump)
	r.noteOverwritten(dump.Name)
	r.forgetDump(dump.Name)
	r.Dumps = append(r.Dumps, ownDump{fileVersion: dump, Stamp: s.stamp(dump.Name), Bytes: size, RequestedBytes: size,
		IsFetched: true})
	r.IsDumpFetched, r.Outdated = true, fileStamps{}
	_ = os.Remove(s.path(releaseMarker(dump.Name))) // it exists only after a full disk
	return true
}

// prefersFetchedDump reports whether an import should read a fetched dump instead of the AOF. It
// should not if somebody has restored Redis' own AOF after the fetch.
func (r *record) prefersFetchedDump(s settings) bool {
	isAOF := func(f fileVersion) bool { return f.Name == s.manifestName() || f.Name == s.aofName }
	now := s.stamps()
	return r.IsDumpFetched && (slices.ContainsFunc(r.Own, isAOF) || now.Dump.WriteNanos >= now.AOF.WriteNanos)
}
