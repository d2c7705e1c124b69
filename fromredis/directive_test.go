package fromredis

import (
	"testing"

	"github.com/redoubt-db/redoubt/sm"
)

func TestSourceAfterRestart(t *testing.T) {
	never := sm.ReplicationSource{}
	follows := func(host string) sm.ReplicationSource {
		return sm.ReplicationSource{Phase: sm.ReplicationStreaming, Address: host + ":1"}
	}
	left := func(host string) sm.ReplicationSource {
		return sm.ReplicationSource{Phase: sm.ReplicationEnded, Address: host + ":1"}
	}
	for _, c := range []struct {
		last, line    string
		now           sm.ReplicationSource
		single, group string
	}{
		{"", "", follows("a"), "a:1", "a:1"},
		{"", "a 1", never, "a:1", "a:1"},
		{"", "a 1", left("a"), "a:1", ""},
		{"", "a 1", left("b"), "a:1", "a:1"},
		{"", "a 1", follows("b"), "a:1", "b:1"},
		{"a 1", "", follows("a"), "", ""},
		{"a 1", "", follows("b"), "", "b:1"},
		{"a 1", "", left("a"), "", ""},
		{"a 1", "b 1", follows("a"), "b:1", "b:1"},
		{"a 1", "b 1", follows("c"), "b:1", "c:1"},
		{"a 1", "a 1", never, "a:1", ""},
		{"a 1", "a 1", follows("b"), "a:1", "b:1"},
		{"a 1", "a 1", left("a"), "", ""},
	} {
		for isSingle, want := range map[bool]string{true: c.single, false: c.group} {
			r := Restart{Line: c.line, LastLine: c.last, IsGiven: c.line != "", IsSingleNode: isSingle}
			if got, _ := r.sourceAfter(c.now); got != want {
				t.Errorf("%+v with %+v: %q, want %q", r, c.now, got, want)
			}
		}
	}
}
