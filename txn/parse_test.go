package txn

import (
	"bytes"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/acl"
)

func TestDepth(t *testing.T) {
	for depth, want := range map[int]error{depthMax - 1: nil, depthMax: nil, depthMax + 1: ErrDeep} {
		line := "TXN" + strings.Repeat(" THEN TXN", depth-1) + strings.Repeat(" END", depth-1)
		if _, err := Parse(bytes.Fields([]byte(line)), RedisDialect); err != want {
			t.Errorf("depth %d: %v, want %v", depth, err, want)
		}
	}
}

func TestSpans(t *testing.T) {
	for n, want := range map[int]error{spansMax - 1: nil, spansMax: nil, spansMax + 1: ErrSpans} {
		if _, err := Parse(bytes.Fields([]byte("TXN THEN"+strings.Repeat(" COUNT a b", n))), RedisDialect); err != want {
			t.Errorf("%d ranges: %v, want %v", n, err, want)
		}
	}
}

// FuzzParse checks that the keys of a transaction are words of it, in order, each after a keyword
// that takes one.
func FuzzParse(f *testing.F) {
	f.Add("TXN IF a VALUE = THEN IFRANGE a b mod < 3 THEN SET ELSE 1 LEASE 2 PREV RANGE a  LIMIT 1 ELSE TXN THEN DELRANGE a b KEPT 1 " +
		"END GET END")
	f.Fuzz(func(t *testing.T, line string) {
		words := bytes.Split([]byte(line), []byte(" "))
		parsed, err := Parse(words, EtcdDialect)
		if err != nil {
			return
		}
		last := 0
		for _, u := range parsed.Uses(nil) {
			keywords, end := " IF GET SET DEL ", u.At
			if u.For&acl.Span != 0 {
				keywords, end = " IFRANGE RANGE COUNT DELRANGE ", u.At+1
			}
			if u.At <= last || end >= len(words) || !strings.Contains(keywords, " "+strings.ToUpper(string(words[u.At-1]))+" ") {
				t.Fatalf("word %d is taken for a key", u.At)
			}
			last = end
		}
	})
}
