package watch

import (
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/resp"
)

// TestReadsAreBounded: a client whose names take too much work or memory gets an error, and not a
// reply that lacks changes.
func TestReadsAreBounded(t *testing.T) {
	b := block(0, 1, "0:"+strings.Repeat("x", 100_000)+"y")
	b.Changes[0].OldValueOffset = b.Changes[0].KeyEndOffset
	for _, test := range []struct {
		pattern string
		names   int
		want    string
	}{
		{"*?y", 5, "*5"},
		{"*?y", 20, "-ERR the reply is larger"},
		{"*" + strings.Repeat("?", 100) + "y", 1, "*1"},
		{"*" + strings.Repeat("?", 50_000) + "y", 1, "-ERR the request takes more steps"},
	} {
		var got []byte
		l := NewFeed(Options{Guard: unguarded, MonotonicNanos: func() int64 { return 0 }, ReplyBytesMax: func() int64 {
			return 1 << 20
		}, SendReplies: func(a []Response) {
			got = a[0].Reply
		}})
		q := NewRequest(quietClient{}, 10, resp.RESP2)
		for i, text := range slices.Repeat([]string{"__changes__:" + test.pattern}, test.names) {
			name, _ := Parse([]byte(text))
			q.Add(name, []byte(text))
			q.feedKeyReads[i].readUpToRev = EndOf(0)
		}
		l.Wait(q)
		if l.serve(b); !strings.HasPrefix(string(got), test.want) {
			t.Errorf("%d names with a pattern of %d bytes: %.80q, want %s", test.names, len(test.pattern), got, test.want)
		}
	}
}
