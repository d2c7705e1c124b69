package command

import (
	"fmt"
	"strings"
	"testing"
)

// TestBlockingKeys checks what the server needs to know about blocking commands, and about the
// commands that unblock them.
func TestBlockingKeys(t *testing.T) {
	table := NewTable(Families()...)
	words := func(line string) (argv [][]byte) {
		for _, w := range strings.Fields(line) {
			argv = append(argv, []byte(w))
		}
		return argv
	}
	show := func(argv [][]byte) string {
		var list []string
		for _, a := range argv {
			list = append(list, string(a))
		}
		return strings.Join(list, " ")
	}
	for _, test := range []struct {
		line, waits string // the keys for which the command waits
		takes       string
		single      string // the command restricted to the last of these keys
	}{
		{"BLPOP a b c 5", "a b c", "1 1", "BLPOP c 5"},
		{"BRPOP a 5", "a", "1 1", "BRPOP a 5"},
		{"BLMPOP 5 2 a b LEFT COUNT 7", "a b", "1 7", "BLMPOP 5 1 b LEFT COUNT 7"},
		{"BZMPOP 5 2 a count MIN", "a count", "1 1", "BZMPOP 5 1 count MIN"},
		{"BZPOPMAX a b 5", "a b", "1 1", "BZPOPMAX b 5"},
		{"BLMOVE a b LEFT LEFT 5", "a", "1 1", "BLMOVE a b LEFT LEFT 5"},
		{"BRPOPLPUSH a b 5", "a", "1 1", "BRPOPLPUSH a b 5"},
		{"BLMOVEM a b LEFT LEFT 5", "a", "1 1", "BLMOVEM a b LEFT LEFT 5"},
		{"BLMOVEM a b LEFT LEFT 5 COUNT 3 OBO", "a", "1 3", "BLMOVEM a b LEFT LEFT 5 COUNT 3 OBO"},
		{"BLMOVEM a b LEFT LEFT 5 exactly 3 BULK", "a", "3 3", "BLMOVEM a b LEFT LEFT 5 exactly 3 BULK"},
		{"BLMOVEM a b LEFT LEFT 5 EXACTLY 3 SOMEHOW", "a", "1 1", "BLMOVEM a b LEFT LEFT 5 EXACTLY 3 SOMEHOW"},
	} {
		argv := words(test.line)
		s := table.Lookup(argv[0])
		keys := s.BlockingKeys(argv)
		lo, hi := s.PopRange(argv)
		got := fmt.Sprint(show(keys), "|", lo, hi, "|", show(s.ArgsForKey(argv, keys[len(keys)-1])))
		if want := fmt.Sprint(test.waits, "|", test.takes, "|", test.single); got != want {
			t.Errorf("%s: %s, want %s", test.line, got, want)
		}
	}
	for _, test := range []struct {
		line, puts  string // the keys that may get elements
		hi, certain int
	}{
		{"LPUSH a 1 2 3", "a", 3, 3},
		{"RPUSHX a 1", "a", 0, 0},
		{"LINSERT a BEFORE 1 2", "a", 0, 0},
		{"LPOP a", "", 1, 0},
		{"LREM a 0 x", "", 1, 0},
		{"LMOVE a b LEFT LEFT", "b", 1, 0},
		{"BLMOVE a b LEFT LEFT 0", "b", 1, 0},
		{"LMOVEM a b LEFT LEFT", "b", 1, 0},
		{"LMOVEM a b LEFT LEFT COUNT 5 OBO", "b", 5, 0},
		{"BLMOVEM a b LEFT LEFT 0 EXACTLY 5 OBO", "b", 5, 0},
		{"ZADD a NX CH 1 x 2 y", "a", 2, 1},
		{"ZADD a XX 1 x", "a", 0, 0},
		{"ZADD a INCR 1 x", "a", 1, 1},
		{"ZINCRBY a 1 x", "a", 1, 1},
		{"ZUNIONSTORE a 2 b c", "a", 1, 0},
		{"RENAME a b", "b", 1, 0},
		{"RENAMENX a b", "b", 1, 0},
		{"COPY a b", "b", 1, 0},
		{"RESTORE a 0 x", "a", 1, 0},
		{"SORT a BY x STORE b", "b", 1, 0},
		{"SORT a", "", 1, 0},
		{"EXPIRE a 1", "", 1, 0},
		{"DEL a", "", 1, 0},
	} {
		argv := words(test.line)
		s := table.Lookup(argv[0])
		hi, certain := s.PushCount(argv)
		got := fmt.Sprint(show(s.PushKeys(argv)), "|", hi, certain)
		if want := fmt.Sprint(test.puts, "|", test.hi, test.certain); got != want {
			t.Errorf("%s: %s, want %s", test.line, got, want)
		}
	}
}
