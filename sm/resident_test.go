package sm

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// TestReadsMakeValuesResident checks that a cold value is in memory once it was read by a request,
// an inline read or a read outside apply, but not beyond SetResidentLimit.
func TestReadsMakeValuesResident(t *testing.T) {
	for name, read := range map[string]func(r *rig){
		"request": func(r *rig) { r.do("SHOW big") },
		"rider": func(r *rig) {
			var b batch
			b.command("PUT other 1")
			r.addInlineRead(&b, "SHOW big")
			r.run(&b)
		},
		"reader": func(r *rig) {
			r.m.RLock()
			view := r.m.View(0, r.now, true)
			var call command.ReadCall
			call.Reset([][]byte{[]byte("SHOW"), []byte("big")}, &view, resp.RESP2)
			r.m.RunRead(&call, r.o.Table.Lookup([]byte("SHOW")))
			r.m.RUnlock()
			r.m.MakeResident(view.Loaded())
		},
	} {
		r := newRig(t, vfs.NewMem())
		r.do("PUT big " + strings.Repeat("x", 5000))
		r.reopen()
		for _, c := range []struct {
			below int64
			cold  bool
		}{{1, true}, {0, false}} {
			r.m.SetResidentLimit(c.below)
			read(r)
			if it, ok := r.m.Space().Store.View().Lookup(mvcc.Keyspace(1), []byte("big")); !ok || it.Cold != c.cold {
				t.Errorf("%s, with %d bytes for values: there %v, cold %v, want %v", name, c.below, ok, it.Cold, c.cold)
			}
		}
	}
}
