package simulate

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// Standalone is a state machine in memory without Raft, for package tests that need some state.
type Standalone struct {
	*sm.Machine
	NowMillis int64 // the log time of the next command

	t     *testing.T
	index uint64
	local *sm.LocalBatch
}

// NewStandalone returns an empty machine with the newest semantics, until the end of the test.
func NewStandalone(t *testing.T) *Standalone {
	s := &Standalone{t: t, NowMillis: 1000}
	s.Machine = sm.New(sm.Options{
		CommandTable: command.NewTable(command.Families()...), StoreOptions: StoreOptions(vfs.NewMem()),
		FindLocalBatch: func(_, _, _ uint64) *sm.LocalBatch { return s.local },
	})
	if _, err := s.Open("/data"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	s.apply(sm.AppendIncarnate(nil, 1, 1))
	s.Do(sm.SemanticsCommand, fmt.Sprint(sm.NewestSemantics))
	return s
}

// Do applies a write as one entry, and returns its reply in RESP2. An error reply fails the test.
func (s *Standalone) Do(words ...string) string {
	s.t.Helper()
	s.local = &sm.LocalBatch{Ops: []sm.LocalOp{{Kind: sm.OpRequest, Proto: resp.RESP2}}}
	h := sm.BatchHeader{Node: 1, Incarnation: 1, Number: s.index, Now: s.NowMillis, Count: 1}
	s.apply(sm.SealBatchFor(s.Semantics(), nil, h, sm.AppendCommand(nil, 0, Args(words...))))
	reply := string(s.local.EncodedReplies)
	if reply[0] == '-' {
		s.t.Fatalf("%.40q = %s", words, reply)
	}
	return reply
}

func (s *Standalone) apply(entry []byte) {
	s.index++
	if err := s.Apply(func(yield func(uint64, []byte) bool) { yield(s.index, entry) }); err != nil {
		s.t.Fatal(err)
	}
}
