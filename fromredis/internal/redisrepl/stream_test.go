package redisrepl

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/test/lib/redistest"
)

func (s StreamStep) String() string {
	text := fmt.Sprintf("%d", s.SelectedDB)
	if s.WantsAck {
		text += "?"
	}
	for _, c := range s.Commands {
		text += fmt.Sprintf(" | %d %s", c.DB, bytes.Join(c.Args, []byte(" ")))
	}
	return text
}

// steps reads all that is there, and checks that nothing is between two of them.
func steps(t *testing.T, text string) (list []string, err error) {
	t.Helper()
	const begin = 1000
	s, at := NewStream(strings.NewReader(text), begin, 2), uint64(begin)
	for {
		step, err := s.Next()
		if err != nil {
			return list, err
		}
		if step.StartOffset != at || step.EndOffset <= at || step.EndOffset > begin+uint64(len(text)) {
			t.Fatalf("%q: a step from %d to %d follows place %d", text, step.StartOffset, step.EndOffset, at)
		}
		at, list = step.EndOffset, append(list, step.String())
	}
}

func TestStream(t *testing.T) {
	for _, c := range []struct {
		lines []string
		want  []string
	}{
		{[]string{"SET a 1", "PING", "select 3", "DEL a"}, []string{"2 | 2 SET a 1", "2", "3", "3 | 3 DEL a"}},
		{[]string{"MULTI", "INCR a", "SELECT 0", "INCR b", "EXEC", "INCR c"}, []string{"0 | 2 INCR a | 0 INCR b", "0 | 0 INCR c"}},
		{[]string{"REPLCONF GETACK *", "SET GETACK x"}, []string{"2?", "2 | 2 SET GETACK x"}},
	} {
		whole := redistest.Commands(c.lines...)
		got, err := steps(t, whole)
		if !slices.Equal(got, c.want) || !errors.Is(err, io.EOF) {
			t.Errorf("%q gives %q, %v; want %q", c.lines, got, err, c.want)
		}
		for n := range len(whole) { // a lost connection leaves whole steps
			if got, err := steps(t, whole[:n]); !slices.Equal(got, c.want[:len(got)]) || len(got) == len(c.want) || err == nil {
				t.Fatalf("the first %d bytes of %q give %q, %v", n, whole, got, err)
			}
		}
	}
}

func TestWrongStream(t *testing.T) {
	for _, text := range []string{"hello\r\n", "SET a 1\r\n", "#TS:1\r\n", redistest.Commands("SELECT x"), redistest.Commands("SELECT"),
		redistest.Commands("SELECT -1"), "*0\r\n", "*1\r\n$-1\r\n"} {
		if got, err := steps(t, text); len(got) > 0 || !errors.Is(err, errStream) {
			t.Errorf("%q gives %q, %v", text, got, err)
		}
	}
}

func FuzzStream(f *testing.F) {
	f.Add(redistest.Commands("MULTI", "SET a 1", "EXEC", "SELECT 1", "PING", "REPLCONF GETACK *"))
	f.Add("*1\r\n$99999999999\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		list, err := steps(t, text)
		if err == nil || len(list) > len(text) {
			t.Errorf("%d steps, %v", len(list), err)
		}
	})
}

func TestTransactionWithoutEnd(t *testing.T) {
	s := NewStream(strings.NewReader(strings.Repeat(redistest.Commands("SET a 1"), 100)+
		strings.Repeat(redistest.Commands("MULTI", "SET a 1"), 100)), 0, 0)
	s.commandBytesMax = 1000
	for range 100 {
		if _, err := s.Next(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.Next(); !errors.Is(err, redisdir.ErrLarge) {
		t.Errorf("%v, want ErrLarge", err)
	}
}
