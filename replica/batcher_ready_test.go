package replica

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"
)

// A node that starts acts on the membership at once. For example, it erases the memory of former
// members from the log. The membership changes only after the machine has applied a whole task.
func TestBatcherIsReadyOnlyWithTheMembership(t *testing.T) {
	m := newCounting()
	r := mustOpen(t, testOptions(t, m))
	proposeAll(t, r, []string{"a"})
	reached, ends := make(chan struct{}), make(chan struct{})
	started := make(chan *Batcher[struct{}], 1)
	m.onApply = func(e Entry) {
		m.onApply = nil
		(<-started).Incarnated(binary.BigEndian.Uint64(e.Data), 1)
		close(reached)
		<-ends
	}
	b := NewBatcher(r, BatcherOptions[struct{}]{
		EncodeIncarnation: func(_, nonce uint64) []byte { return binary.BigEndian.AppendUint64(nil, nonce) },
		RandomSeed:        func() uint64 { return 1 },
	})
	defer b.Close()
	started <- b
	await(t, reached)
	select {
	case <-b.Ready():
		t.Error("ready before the machine has finished its task")
	case <-time.After(50 * time.Millisecond):
	}
	close(ends)
	await(t, b.Ready())
	if voters := r.Membership().Voters; !slices.Contains(voters, r.ID()) {
		t.Errorf("the voters are %v", voters)
	}
}
