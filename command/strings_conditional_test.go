package command

import (
	"bytes"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
)

// pushList makes key a list.
func (f *fixture) pushList(key string) {
	b := f.store.Begin()
	f.store.Lock()
	tx := f.space.Begin(b, f.now, 0)
	list := tx.NewList([]byte(key))
	list.Push(keyspace.Right, []byte("item"))
	tx.Commit()
	f.store.Unlock()
	if err := b.Commit(f.store.Applied() + 1); err != nil {
		f.t.Fatal(err)
	}
}

func TestConditionalStringsOnAnotherType(t *testing.T) {
	const wrong = string(errWrongType)
	for _, c := range []struct{ line, want string }{
		{"SET l v IFEQ v", wrong},
		{"SET l v IFNE v", wrong},
		{"SET l v IFDEQ x", wrong},
		{"SET l v IFDNE 0000000000000000 GET", wrong},
		{"DELEX l IFEQ v", string(errDelexType)},
		{"DELEX l IFDNE x", string(errDelexType)},
		{"DELEX l FOO v", string(errDelexType)},
		{"DELEX l IFEQ", "ERR wrong number of arguments for 'delex' command"},
		{"DELEX l", "1"},
		{"DELIFEQ l item", wrong},
		{"DIGEST l", wrong},
		{"MSETEX 2 l v m v XX", "0"},
		{"MSETEX 1 l v NX", "0"},
		{"MSETEX 2 l v m v", "1"},
		{"PFADD l v", wrong},
		{"PFCOUNT l", wrong},
		{"PFCOUNT l m", wrong},
		{"PFMERGE m l", wrong},
		{"PFMERGE l m", wrong},
		{"PFDEBUG ENCODING l", wrong},
	} {
		s := newFixture(t)
		s.pushList("l")
		if got := s.do(c.line); got != c.want {
			t.Errorf("%s = %s, want %s", c.line, got, c.want)
		}
	}
}

// TestConditionalStringsChangeNothing: a command that has nothing to do gets no revision.
func TestConditionalStringsChangeNothing(t *testing.T) {
	for _, line := range []string{
		"SET word x IFEQ other", "SET word x IFNE abc", "SET none x IFEQ abc", "SET word x IFDEQ 123", "DELEX none", "DELEX word IFEQ x",
		"DELEX word IFDEQ 123", "DELIFEQ word x", "DELIFEQ none x", "MSETEX 2 none 1 word 2 NX", "MSETEX 2 word 1 none 2 XX",
		"MSETEX 1 word 1 EX 0",
		"PFADD word x", "PFMERGE word", "PFADD hll a", "PFDEBUG DECODE hll",
		"INCREX word", "INCREX none UBOUND 0 EX 9", "INCREX none BYFLOAT 1 UBOUND 0 PERSIST", "INCREX none EXAT 1",
	} {
		s := newFixture(t)
		s.do("SET word abc")
		s.do("PFADD hll a")
		before := s.store.Revision()
		reply := s.do(line)
		if after := s.store.Revision(); after != before {
			t.Errorf("%s = %s took revision %d", line, reply, after)
		}
	}
}

// TestKeysOfConditionalStrings checks COMMAND GETKEYSANDFLAGS of commands that no installed
// redis-server has.
func TestKeysOfConditionalStrings(t *testing.T) {
	table := NewTable(ConditionalStrings(), Strings())
	for _, c := range []struct{ line, want string }{
		{"MSETEX 2 a 1 b 2 EX 9", "*[*[$a ~[+OW +update]] *[$b ~[+OW +update]]]"},
		{"DELEX a", "*[*[$a ~[+RM +delete]]]"},
		{"DELEX a IFEQ x", "*[*[$a ~[+RW +delete]]]"},
		{"DELIFEQ a x", "*[*[$a ~[+RM +delete]]]"},
		{"DIGEST a", "*[*[$a ~[+RO +access]]]"},
		{"SET a 1 IFNE 2", "*[*[$a ~[+RW +update]]]"},
		{"SET a 1 IFNE 2 GET", "*[*[$a ~[+RW +access +update]]]"},
	} {
		if got := canonical(replyOf(t, GetKeysAndFlags(table, raw(c.line)))); got != c.want {
			t.Errorf("GETKEYSANDFLAGS %s = %s, want %s", c.line, got, c.want)
		}
	}
	if got := canonical(replyOf(t, GetKeys(table, raw("MSETEX 3 a 1 b 2")))); got != "-ERR Invalid arguments specified for command" {
		t.Errorf("GETKEYS of too few pairs: %s", got)
	}
}

// raw returns the words of a line as arguments.
func raw(line string) [][]byte { return bytes.Fields([]byte(line)) }
