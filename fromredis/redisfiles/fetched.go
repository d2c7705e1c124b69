package redisfiles

import (
	"io"
	"os"
	"slices"
	"sync"
	"time"
)

// This file accepts the copy that a client fetches with SYNC as the node's own work. Otherwise each
// `redis-cli --rdb dump.rdb` in the data directory would leave a file that is set aside.

// Several jobs may fetch copies at about the same time. An older copy that appears in the data
// directory is a restored backup.
const (
	fetchedCopiesMax = 16
	fetchedAgeMax    = time.Hour // before the latest copy
)

type fetchedCopy struct {
	fingerprint string
	madeAt      time.Time
}

type fetchedCopies struct {
	mu     sync.Mutex
	copies []fetchedCopy
}

// NoteExport is called with the copy for a client. Any goroutine may call it.
func (k *Keeper) NoteExport(file io.ReaderAt, size int64) {
	if sum, ok := rdbFingerprint(file, size); ok {
		k.fetched.add(fetchedCopy{sum, time.Now()})
	}
}

func (f *fetchedCopies) add(latest fetchedCopy) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.copies = slices.DeleteFunc(f.copies, func(c fetchedCopy) bool { return latest.madeAt.Sub(c.madeAt) > fetchedAgeMax })
	f.copies = append(f.copies, latest)
	f.copies = f.copies[max(0, len(f.copies)-fetchedCopiesMax):]
}

func (f *fetchedCopies) has(fingerprint string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.copies, func(c fetchedCopy) bool { return c.fingerprint == fingerprint })
}

// adoptFetchedDump records a fetched copy under the dump's name as a dump that a client has asked
// for. It reports whether it has. It needs mu.
func (k *Keeper) adoptFetchedDump(s settings) bool {
	file, err := os.Open(s.path(s.dumpName))
	if err != nil {
		return false
	}
	defer file.Close()
	size := s.bytes(s.dumpName)
	sum, _ := rdbFingerprint(file, size)
	dump, r := fileVersion{s.dumpName, sum}, &k.record
	if !k.fetched.has(sum) || slices.Contains(r.Own, dump) {
		return false
	}
	r.Own = slices.DeleteFunc(r.Own, func(f fileVersion) bool { return f.Name == dump.Name })
	r.Own = append(r.Own, dump)
	r.forgetDump(dump.Name)
	r.Dumps = append(r.Dumps, ownDump{fileVersion: dump, Bytes: size, RequestedBytes: size})
	return true
}
