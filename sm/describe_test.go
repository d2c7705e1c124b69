package sm

import "testing"

func TestDescribe(t *testing.T) {
	r := newTypedRig(t, NewestSemantics)
	body := AppendCommand(AppendClient(nil, "web"), 0, words("set a secret"))
	body = AppendCommand(body, 0, words("SET b secret"))
	body = AppendMulti(AppendClient(body, "two\nlines"), []WatchGuard{{Key: []byte("g")}}, []MultiCommand{
		{ReadyReply: []byte("+OK")}, {Args: words(" AS anna EVAL secret 1 k")},
	})
	entry := SealBatch(nil, BatchHeader{Node: 10, Count: 3}, body)
	r.expect(r.m.Describe(entry),
		`SET "a" and 1 more from client "web"; MULTI from client "two\nlines"; EVAL "k" from client "two\nlines"; through node `+
			`"000000000000000a"`)
	for n := range entry {
		if r.m.Describe(entry[:n]) == "" {
			t.Errorf("no description of the first %d bytes", n)
		}
	}
}
