package peers

import (
	"bytes"
	"context"
	"reflect"
	"slices"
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

func TestAllKeysDifferFromNoKeys(t *testing.T) {
	want := []Invalidation{{1, []string{"a", "b"}}, {2, nil}, {3, []string{}}}
	if got, ok := ParseInvalidations(bytes.Fields([]byte("1 2 a b 2 -1 3 0"))); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, %v, want %#v", got, ok, want)
	}
}

func TestRequestsAreBounded(t *testing.T) {
	l := &link{ctx: t.Context()}
	for range requestArgsMax + 1 {
		(&Receiver{1, l}).Send(nil, nil) // two arguments
	}
	got, want := []int{len(l.dequeue()), len(l.dequeue()), len(l.dequeue())}, []int{requestArgsMax / 2, requestArgsMax / 2, 1}
	if !slices.Equal(got, want) || l.queuedBytes != 0 {
		t.Errorf("the requests have %v messages, want %v; %d bytes remain", got, want, l.queuedBytes)
	}
}
