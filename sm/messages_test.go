package sm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// publisherRig is a rig whose requests publish messages, and whose node may have subscribers.
type publisherRig struct {
	*rig
	listening bool
	received  []string // messages, interleaved with the batches that were applied
}

func newPublisherRig(t *testing.T, listening bool) *publisherRig {
	s := &publisherRig{rig: newRig(t, vfs.NewMem()), listening: listening}
	s.m.Close()
	s.o.CommandTable = command.NewTable(testCommands(), command.Publishing(), []command.Spec{
		{Name: "SPEAKFAIL", Arity: command.Exactly(1), Write: func(c *command.WriteCall) (resp.Value, error) {
			c.Tx.Publish([]byte("never"), nil, false)
			return resp.None, command.Error("ERR as asked")
		}},
		{Name: "SPEAKBREAK", Arity: command.Exactly(1), Write: func(c *command.WriteCall) (resp.Value, error) {
			c.Tx.Publish([]byte("never"), nil, false)
			panic("as asked")
		}},
	})
	s.o.HasSubscribers = func() bool { return s.listening }
	s.o.CountSubscribers = func(channel []byte, sharded bool) int64 { return int64(len(channel)) }
	s.o.OnPubSubMessages = func(list []keyspace.PubSubMessage, _ int) {
		for _, m := range list {
			s.received = append(s.received, string(m.Channel)+"="+string(m.Payload))
		}
	}
	applied := s.o.OnBatchApplied
	s.o.OnBatchApplied = func(node, incarnation, number uint64) {
		s.received = append(s.received, "applied")
		applied(node, incarnation, number)
	}
	s.open()
	return s
}

// script runs the same requests on every rig.
func (r *publisherRig) script() (out string) {
	b := &batch{}
	b.command("PUBLISH one 1").command("PUT a 1").command("SPEAKFAIL").command("SPUBLISH two 2").command("SPEAKBREAK")
	out = strings.Join(r.run(b), " ")
	r.received = append(r.received, "next")
	out += " " + r.multi(nil, "PUBLISH three 3", "SPEAKFAIL", "COUNT a", "PUBLISH four 4")
	return out + " " + r.multi([]WatchGuard{{Key: []byte("a"), RequiresExactRev: true}}, "PUBLISH never x")
}

// TestMessages checks that messages arrive in order, before their batch is reported, and without
// those that were rolled back. The state must not depend on the subscribers.
func TestMessages(t *testing.T) {
	loud, quiet := newPublisherRig(t, true), newPublisherRig(t, false)
	const replies = ":3| +OK| -ERR as asked| :3| -ERR internal| *4|:5|-ERR as asked|:2|:4| *-1|"
	loud.expect(loud.script(), replies)
	quiet.expect(quiet.script(), replies)
	if want := []string{"one=1", "two=2", "applied", "next", "three=3", "four=4", "applied", "applied"}; !slices.Equal(loud.received,
		want) {
		t.Errorf("heard %q, want %q", loud.received, want)
	}
	if want := []string{"applied", "next", "applied", "applied"}; !slices.Equal(quiet.received, want) {
		t.Errorf("without a listener: heard %q, want %q", quiet.received, want)
	}
	if a, b := loud.revision(), quiet.revision(); a != b || a != 2 {
		t.Errorf("revisions %d and %d, want 2: messages take none", a, b)
	}
}

// A repeated request publishes nothing, also in the same batch and after a restart.
func TestRelayedMessagesArePublishedOnce(t *testing.T) {
	r := newPublisherRig(t, true)
	r.do(fmt.Sprint(SemanticsCommand, " ", NewestSemantics))
	relay := func(ids ...keyspace.RelayID) string {
		b := &batch{}
		for _, id := range ids {
			args := [][]byte{[]byte(RelayedOnceCommand), append(id.Append(nil), 0), []byte("c"), fmt.Append(nil, id)}
			b.add(AppendCommand(b.body, 0, args), LocalOp{Kind: OpRequest, Proto: resp.RESP2})
		}
		r.received = nil
		r.run(b)
		return strings.Join(r.received, " ")
	}
	id := func(node, incarnation, serial uint64) keyspace.RelayID {
		return keyspace.RelayID{Node: node, Incarnation: incarnation, Serial: serial}
	}
	r.expect(relay(id(1, 7, 5), id(1, 7, 5), id(2, 7, 5), id(1, 7, 4), id(1, 7, 9)), "c={1 7 5} c={2 7 5} c={1 7 9} applied")
	r.reopen()
	r.expect(relay(id(1, 7, 9), id(2, 7, 5), id(1, 8, 1)), "c={1 8 1} applied")
	r.reopen()
	r.expect(relay(id(1, 7, 9), id(1, 8, 1), id(1, 8, 2)), "c={1 8 2} applied") // the first is a late copy
}
