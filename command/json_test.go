package command

import (
	"bytes"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/jsondoc"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// The event loop repeats such a read on a worker, and discards its reply.
func TestLongJSONReadsLeaveEventLoop(t *testing.T) {
	f := newFixture(t)
	f.do("JSON.SET deep $ " + strings.Repeat("[", 50) + strings.Repeat("]", 50))
	f.do(`JSON.SET long $ ["` + strings.Repeat("x", 4<<20) + `"]`)
	var view keyspace.View
	read := func(line string) (resp.Value, error) {
		view = f.space.View(0, f.now, f.now, false)
		var c ReadCall
		c.Reset(bytes.Fields([]byte(line)), &view, resp.RESP3)
		return f.table.Lookup(c.At(0)).Read(&c)
	}
	for line, want := range map[string]string{
		"JSON.GET deep $..*..*..*":                                 "deferred",
		"JSON.MGET deep $..*..*..*":                                "deferred",
		"JSON.GET missing $[?@." + strings.Repeat("a", 4000) + "]": "deferred",
		"JSON.MGET long deep $":                                    "nil",
	} {
		reply, err := read(line)
		if err != nil {
			reply = resp.Error(err.Error())
		}
		if got := flat(reply.Encode(resp.RESP3)); view.Need() != keyspace.NeedLong || !strings.HasSuffix(got, want) {
			t.Errorf("%.40s = %.40s, and needs %v", line, got, view.Need())
		}
	}
	f.do(`JSON.SET object $ {"a":0,"b":"` + strings.Repeat("x", 1<<20) + `","c":0}`)
	if reply, _ := read("JSON.OBJKEYS object"); flat(reply.Encode(resp.RESP3)) != "[a]" {
		t.Errorf("JSON.OBJKEYS continues up to %q", reply.Encode(resp.RESP3))
	}
	if got, want := f.do("JSON.MGET long missing ."), "["+f.do("JSON.GET long")+" nil]"; got != want {
		t.Errorf("a long reply is %.40s, want %.40s", got, want)
	}
}

func TestJSONRepliesStopGrowingAtLimit(t *testing.T) {
	limited := func() *jsondoc.Work { return &jsondoc.Work{Check: func(int, int) error { return jsondoc.ErrTooLong }} }
	const count = 5000
	array, object := []byte("[0"+strings.Repeat(",0", count)+"]"), []byte(`{"":0`+strings.Repeat(`,"":0`, count)+"}")
	for _, doc := range [][]byte{array, object} {
		w := limited()
		if reply := flat(new(notation).jsonAsReply(w, doc).Encode(resp.RESP3)); len(reply) > count {
			t.Errorf("the reply for %.10s has %d bytes", doc, len(reply))
		}
		if n := jsonLen(w, doc); n != 0 || flat(new(notation).jsonAsReply(w, doc).Encode(resp.RESP3)) != "nil" {
			t.Errorf("%.10s is visited after the limit", doc)
		}
	}
	root, _ := jsondoc.ParsePath([]byte("$"))
	w := &jsondoc.Work{Check: func(_, allocated int) error {
		if allocated > count {
			return jsondoc.ErrTooLong
		}
		return nil
	}}
	if text, err := selectJSON(w, array, root, false, ""); err == nil {
		t.Errorf("%d bytes are copied", len(text))
	}
}

func TestDocumentsAreLimitedLikeStrings(t *testing.T) {
	f, tooLong := newFixture(t), string(ErrorReply(jsondoc.ErrTooLong).Text())
	f.space.SetSemantics(keyspace.SemanticsOfRelease5)
	f.do("_CONFIG proto-max-bulk-len 5")
	for value, want := range map[string]string{"[12]": "OK", "[123]": "OK", "[1234]": tooLong} {
		if got := f.do("JSON.SET d $ " + value); got != want {
			t.Errorf("JSON.SET of %s = %s, want %s", value, got, want)
		}
	}
}
