package redisfiles

import (
	"io"
	"os"
	"slices"
	"sync"
)

// This file accepts the copy that a client fetches with SYNC as the node's own work. Otherwise each
// `redis-cli --rdb dump.rdb` in the data directory would leave a file that is set aside.

const fetchedCopiesMax = 16

// fetchedCopies has the latest copy, and those that have overlapped with it. An earlier copy that
// appears in the data directory is a restored backup.
type fetchedCopies struct {
	mu           sync.Mutex
	fingerprints []string
}

// NoteExport is called with the copy for a client. overlaps says that another export is under way,
// or has just ended. Any goroutine may call it.
func (k *Keeper) NoteExport(file io.ReaderAt, size int64, overlaps bool) {
	if sum, ok := rdbFingerprint(file, size); ok {
		k.fetched.add(sum, overlaps)
	}
}

func (f *fetchedCopies) add(sum string, overlaps bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !overlaps {
		f.fingerprints = nil
	}
	f.fingerprints = append(f.fingerprints, sum)
	f.fingerprints = f.fingerprints[max(0, len(f.fingerprints)-fetchedCopiesMax):]
}

func (f *fetchedCopies) has(fingerprint string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.fingerprints, fingerprint)
}

// notePaddedDump accepts a fetched copy that is followed by the last bytes of a longer dump, since
// redis-cli may not truncate its file. With more than 8 of them, it has that dump's fingerprint.
func (k *Keeper) notePaddedDump(s settings) {
	file, err := os.Open(s.path(s.dumpName))
	if err != nil {
		return
	}
	defer file.Close()
	size := s.bytes(s.dumpName)
	for padding := int64(1); padding <= 8; padding++ {
		if sum, ok := rdbFingerprint(file, size-padding); ok && k.fetched.has(sum) {
			k.fetched.add(fingerprint(file.Name()), true)
		}
	}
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
	r.IsDumpFetched = true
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
