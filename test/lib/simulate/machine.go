package simulate

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// StoreOptions are those of a simulated store. A run never fills its memtable, so Pebble flushes
// only when an event asks for it.
func StoreOptions(files vfs.FS) mvcc.Options {
	return mvcc.Options{FS: files, KeyHashSeed: 1, MemTableBytes: 64 << 20, BlockCacheBytes: 1 << 20}
}

// Args converts the words of a command.
func Args(words ...string) (args [][]byte) {
	for _, word := range words {
		args = append(args, []byte(word))
	}
	return args
}

// Read runs a read on a machine's state at its log time, and returns the reply in RESP2.
func Read(m *sm.Machine, commands *command.Table, args [][]byte) []byte {
	m.RLock()
	defer m.RUnlock()
	view := m.View(0, 0, true)
	defer view.Release()
	var call command.ReadCall
	call.Reset(args, &view, resp.RESP2)
	return m.RunRead(&call, commands.Lookup(args[0])).Encode(resp.RESP2)
}

// BulkOf returns the content of a bulk reply, which is empty for null.
func BulkOf(reply []byte) []byte {
	_, content, _ := bytes.Cut(reply, []byte("\r\n"))
	return bytes.TrimSuffix(content, []byte("\r\n"))
}

// ContentHash returns the hash of a machine's keys.
func (r *Run) ContentHash(m *sm.Machine) uint64 {
	sum, err := m.ContentHash(m.Space().Store.Revision(), nil)
	r.Must(err)
	return sum
}
