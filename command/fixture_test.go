package command

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// fixture runs commands on an in-memory store, at a log time that the test controls.
type fixture struct {
	t     *testing.T
	table *Table
	store *mvcc.Store
	space *keyspace.Space
	db    uint32
	now   int64
	seed  uint64
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	store, err := mvcc.Open(mvcc.Options{Dir: "db", FS: vfs.NewMem(), UseGoHeap: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	families := append(Families(), []Spec{
		{Name: "REVISION", Arity: AtLeast(2), Subcommands: []Spec{RevisionKey()}},
	})
	return &fixture{t: t, table: NewTable(families...), store: store, space: keyspace.Open(store), now: 1_000_000}
}

// do runs one command as a request of its own and returns its reply, flat: lists in brackets.
func (f *fixture) do(line string) string {
	f.t.Helper()
	return f.multi(line)[0]
}

// multi runs several commands in one request, each rolled back if it fails.
func (f *fixture) multi(lines ...string) []string {
	f.t.Helper()
	b := f.store.Begin()
	f.store.Lock()
	f.seed++
	tx := f.space.Begin(b, f.now, f.seed)
	tx.Select(f.db)
	var out []string
	for _, line := range lines {
		var args [][]byte
		for _, word := range strings.Fields(line) {
			if digits, ok := strings.CutPrefix(word, "hex:"); ok { // for any bytes
				b, _ := hex.DecodeString(digits)
				args = append(args, b)
				continue
			}
			args = append(args, []byte(strings.Trim(word, `"`)))
		}
		out = append(out, flat(f.run(tx, args)))
	}
	tx.Commit()
	f.store.Unlock()
	if err := b.Commit(f.store.Applied() + 1); err != nil {
		f.t.Fatal(err)
	}
	return out
}

func (f *fixture) run(tx *keyspace.Tx, args [][]byte) []byte {
	spec := f.table.Lookup(args[0])
	if strings.HasPrefix(string(args[0]), "_") { // an internal command
		args[0][0] = ' '
		spec = f.table.Lookup(args[0])
	}
	if spec != nil && len(spec.Subcommands) > 0 && len(args) > 1 {
		spec = spec.Lookup(args[1])
	}
	switch {
	case spec == nil:
		return resp.Error("ERR unknown").Append(nil, resp.RESP3)
	case !spec.Arity.Allows(len(args)):
		return WrongArity(spec.Name).Append(nil, resp.RESP3)
	}
	var v resp.Value
	var err error
	if !spec.ReadsOnly(args) {
		var c WriteCall
		c.Reset(args, tx, resp.RESP3)
		mark := tx.Mark()
		if v, err = spec.Write(&c); err != nil {
			tx.Rollback(mark)
		}
	} else {
		var c ReadCall
		view := tx.View()
		c.Reset(args, &view, resp.RESP3)
		v, err = spec.Read(&c)
	}
	if err != nil && err != ErrBlocked {
		v = ErrorReply(err)
	}
	return v.Append(nil, resp.RESP3)
}

// flat prints a reply on one line.
func flat(reply []byte) string {
	r, err := wire.Parse(reply)
	if err != nil {
		return err.Error()
	}
	return flatten(r)
}

func flatten(r wire.Reply) string {
	switch r.Kind {
	case '_':
		return "nil"
	case '*', '%', '~':
		parts := make([]string, len(r.Elems))
		for i, e := range r.Elems {
			parts[i] = flatten(e)
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return r.Text
}

// runLines runs lines of "command = reply", "+ms" to move the time, "> n" to choose a database.
func runLines(t *testing.T, text string) {
	t.Helper()
	s := newFixture(t)
	for i, line := range strings.Split(strings.TrimSpace(text), "\n") {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '+':
			ms, err := strconv.ParseInt(line[1:], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			s.now += ms
		case line[0] == '>':
			if _, err := fmt.Sscanf(line, "> %d", &s.db); err != nil {
				t.Fatal(err)
			}
		default:
			cmd, want, ok := strings.Cut(line, " = ")
			if got := s.multi(strings.Split(cmd, " ; ")...); ok && strings.Join(got, " ; ") != want {
				t.Errorf("line %d: %s = %s, want %s", i+1, cmd, strings.Join(got, " ; "), want)
			}
		}
	}
}
