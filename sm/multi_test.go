package sm

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// newRigWithReader returns a rig with a concurrent reader that runs until the test ends, and with a
// command TURNS. seen records the number of reads so far at each such command.
func newRigWithReader(t *testing.T) (r *rig, seen *[]int64) {
	t.Helper()
	var readCount atomic.Int64
	seen = new([]int64)
	r = newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(append(testCommands(), command.Spec{Name: "TURNS", Arity: command.Exactly(1), Read: func(
		*command.ReadCall,
	) (resp.Value, error) {
		*seen = append(*seen, readCount.Load())
		return resp.OK(), nil
	}}))
	r.reopen()
	var done atomic.Bool
	var ended sync.WaitGroup
	ended.Go(func() {
		for !done.Load() {
			r.m.RLock()
			readCount.Add(1)
			r.m.RUnlock()
		}
	})
	t.Cleanup(func() {
		done.Store(true)
		ended.Wait()
	})
	return r, seen
}

// TestLongTransaction checks that the reply is built in pieces, and that readers get the lock while
// the transaction has only read.
func TestLongTransaction(t *testing.T) {
	const reads, triesMax = 20, 50
	r, seen := newRigWithReader(t)
	big := strings.Repeat("x", pieceBytes)
	r.do("PUT big " + big)

	during := func(first string) int64 {
		*seen = nil
		ops := []MultiCommand{{Args: words(first)}, {Args: words("TURNS")}}
		for range reads {
			ops = append(ops, MultiCommand{Args: words("SHOW big")})
		}
		var b batch
		b.add(AppendMulti(nil, nil, append(ops, MultiCommand{Args: words("TURNS")})), LocalOp{})
		r.run(&b)
		got := string(bytes.Join(b.local.Ops[0].LongReply.Pieces, nil)) + string(b.local.EncodedReplies)
		if want := "*23\r\n+OK\r\n+OK\r\n" + strings.Repeat("$1048576\r\n"+big+"\r\n", reads) + "+OK\r\n"; got != want {
			t.Fatalf("%s: a reply of %d bytes, %.40q, want %d", first, len(got), got, len(want))
		}
		if len(b.local.EncodedReplies) > pieceBytes {
			t.Errorf("%s: %d bytes are in one piece", first, len(b.local.EncodedReplies))
		}
		return (*seen)[len(*seen)-1] - (*seen)[0]
	}
	if n := during("PUT a 1"); n != 0 {
		t.Errorf("%d readers saw half of a transaction", n)
	}
	tries := 0
	for ; during("TURNS") == 0 && tries < triesMax; tries++ { // the reader may not be running just then
	}
	if tries == triesMax {
		t.Error("nobody could read while a transaction did")
	}
}
