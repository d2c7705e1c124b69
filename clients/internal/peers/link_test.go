package peers

import (
	"bytes"
	"context"
	"reflect"
	"strings"
	"testing"
)

func FuzzParseInvalidations(f *testing.F) {
	for _, request := range []string{"1 2 a b 2 -1 3 0", "1 2 a", "1 -2", "1", "x 0"} {
		f.Add([]byte(request))
	}
	f.Fuzz(func(t *testing.T, request []byte) {
		list, _ := ParseInvalidations(bytes.Fields(request))
		var args []string
		for _, n := range list {
			args = n.appendTo(args)
		}
		if again, ok := ParseInvalidations(bytes.Fields([]byte(strings.Join(args, " ")))); !ok || !reflect.DeepEqual(again, list) {
			t.Errorf("%q is %#v, and then %#v", request, list, again)
		}
	})
}

func TestLinkThatFallsBehindEnds(t *testing.T) {
	l := &link{}
	l.ctx, l.cancel = context.WithCancel(t.Context())
	keys, lost := []string{strings.Repeat("k", 1<<20)}, false
	for sent := 0; !lost; sent += len(keys[0]) {
		(&Receiver{1, l}).Send(keys, func(delivered bool) { lost = !delivered })
		if lost != (sent >= queuedBytesMax) || lost != (l.ctx.Err() != nil) {
			t.Fatalf("after %d bytes: lost is %v, and the link's error %v", sent, lost, l.ctx.Err())
		}
	}
}
