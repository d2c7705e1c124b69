package replica

import (
	"encoding/binary"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/lni/vfs"
	"golang.org/x/sys/unix"
)

// An entry may end the process without last words: the kernel kills it for its memory, or an operator does since it never ends. So the index
// of the entry that is being applied is kept in a file, and the next start names that entry before it tries it again.
//
// A write for each entry would cost a system call. The file is mapped instead, so a note is one store, which the kernel keeps when the process
// ends. It is never synced: after a loss of power it may name an innocent entry, which costs two lines in the log.
const (
	applyingName = "applying"

	// The file has two indexes of 8 bytes, little endian; 0 is none.
	applyingNow     = 0 // the entry that is being applied
	applyingSuspect = 8 // the one of an earlier run, until this run gets past it
	applyingBytes   = 16

	// warningWait lets the warning reach the log before the entry ends the process again.
	warningWait = 100 * time.Millisecond
)

// Describer is implemented by machines that can tell an operator what an entry does.
type Describer interface {
	Describe(entry []byte) string
}

// applyNote keeps the file. Only the goroutine that applies uses it. The zero value notes nothing.
type applyNote struct {
	log      *slog.Logger
	machine  Describer
	mapped   []byte
	suspects [2]uint64 // the file's content at the start
	named    uint64    // the suspect that is being applied
}

// open maps the file. A node works without it, so an error is only logged.
func (n *applyNote) open(o *Options) {
	machine, ok := o.Machine.(Describer)
	if !ok || o.FS != vfs.Default {
		return
	}
	mapped, err := mapFile(filepath.Join(o.Dir, applyingName), applyingBytes)
	if err != nil {
		o.Logger.Warn("if an entry of the log ends this process, the next start cannot name it", "err", err)
		return
	}
	*n = applyNote{log: o.Logger, machine: machine, mapped: mapped}
	n.suspects = [2]uint64{binary.LittleEndian.Uint64(mapped[applyingNow:]), binary.LittleEndian.Uint64(mapped[applyingSuspect:])}
	n.store(applyingSuspect, max(n.suspects[0], n.suspects[1]))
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

// begin notes an entry that the machine gets next.
func (n *applyNote) begin(index uint64, entry []byte) {
	n.store(applyingNow, index)
	if index == n.suspects[0] || index == n.suspects[1] {
		n.log.Warn("The process ended while it applied this entry, which is now tried again. If it ends or hangs again, see docs/recovery.md",
			"entry", index, "requests", n.machine.Describe(entry))
		n.named = index
		time.Sleep(warningWait)
	}
}

// end notes that the machine is done with the entries up to last.
func (n *applyNote) end(last uint64) {
	n.store(applyingNow, 0)
	if n.named != 0 {
		n.log.Warn("The log goes on behind the entry that was tried again", "entry", n.named)
		n.named = 0
	}
	if newest := max(n.suspects[0], n.suspects[1]); newest != 0 && newest <= last {
		n.suspects = [2]uint64{}
		n.store(applyingSuspect, 0)
	}
}

// store writes an index to the file. On a full disk that may fault, and the note is lost.
func (n *applyNote) store(at int, index uint64) {
	if n.mapped == nil {
		return
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { _ = recover() }()
	binary.LittleEndian.PutUint64(n.mapped[at:], index)
}

func (n *applyNote) close() error {
	if n.mapped == nil {
		return nil
	}
	return unix.Munmap(n.mapped)
}
