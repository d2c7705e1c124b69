package replica

import (
	"encoding/binary"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/replica/disk"
)

// An entry may terminate the process without any message: the kernel kills it for its memory use,
// or an operator does because it hangs. So the index of the entry being applied is kept in a file,
// and the next startup logs that entry before it retries it.
//
// A write per entry would cost a system call. The file is memory-mapped instead, so an update is
// one store, which the kernel keeps when the process exits. It is never synced: after a power loss
// it may name an innocent entry, which costs two log lines.
const (
	applyingName = "applying"

	// The file has two indexes of 8 bytes, little endian; 0 is none.
	applyingCurrentOffset = 0 // the entry that is being applied
	applyingSuspectOffset = 8 // the entry of an earlier run, until this run has applied it
	applyingBytes         = 16

	// warningWait lets the warning reach the log before the entry crashes the process again.
	warningWait = 100 * time.Millisecond
)

// EntryDescriber is implemented by machines that can describe an entry to an operator.
type EntryDescriber interface {
	Describe(entry []byte) string
}

// applyCrashMarker maintains the file. Only the apply goroutine uses it. The zero value records
// nothing.
type applyCrashMarker struct {
	log            *slog.Logger
	machine        EntryDescriber
	mappedFile     []byte
	suspectIndexes [2]uint64 // the file's content at startup
	retryingIndex  uint64    // the suspect that is being applied
}

// open maps the file. A node works without it, so an error is only logged.
func (m *applyCrashMarker) open(o *Options) {
	machine, ok := o.Machine.(EntryDescriber)
	if !ok || o.FS != (disk.OS{}) {
		return
	}
	mapped, err := mapFile(filepath.Join(o.RaftDir, applyingName), applyingBytes)
	if err != nil {
		o.Logger.Warn("if a log entry crashes this process, the next startup cannot identify it", "err", err)
		return
	}
	*m = applyCrashMarker{log: o.Logger, machine: machine, mappedFile: mapped}
	m.suspectIndexes = [2]uint64{
		binary.LittleEndian.Uint64(mapped[applyingCurrentOffset:]), binary.LittleEndian.Uint64(mapped[applyingSuspectOffset:]),
	}
	m.store(applyingSuspectOffset, max(m.suspectIndexes[0], m.suspectIndexes[1]))
}

func mapFile(path string, size int) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil && info.Size() < int64(size) {
		_, err = f.Write(make([]byte, size))
	}
	if err != nil {
		return nil, err
	}
	return unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}

// begin records the entry that the machine gets next.
func (m *applyCrashMarker) begin(index uint64, entry []byte) {
	m.store(applyingCurrentOffset, index)
	if index == m.suspectIndexes[0] || index == m.suspectIndexes[1] {
		m.log.Warn("The process exited while it applied this entry, which is now retried. If it exits or hangs again, see "+
			"docs/recovery.md",
			"entry", index, "requests", m.machine.Describe(entry))
		m.retryingIndex = index
		time.Sleep(warningWait)
	}
}

// end records that the machine is done with the entries up to last.
func (m *applyCrashMarker) end(last uint64) {
	m.store(applyingCurrentOffset, 0)
	if m.retryingIndex != 0 {
		m.log.Warn("The retried entry was applied", "entry", m.retryingIndex)
		m.retryingIndex = 0
	}
	if newest := max(m.suspectIndexes[0], m.suspectIndexes[1]); newest != 0 && newest <= last {
		m.suspectIndexes = [2]uint64{}
		m.store(applyingSuspectOffset, 0)
	}
}

// store writes an index to the file. On a full disk that may cause a memory fault, and the index is
// lost.
func (m *applyCrashMarker) store(at int, index uint64) {
	if m.mappedFile == nil {
		return
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { _ = recover() }()
	binary.LittleEndian.PutUint64(m.mappedFile[at:], index)
}

func (m *applyCrashMarker) close() error {
	if m.mappedFile == nil {
		return nil
	}
	return unix.Munmap(m.mappedFile)
}
