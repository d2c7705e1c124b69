package sm

import (
	"fmt"
	"slices"
	"testing"
)

// Each subset of a batch's requests is withdrawn. The others keep their bytes and their clients.
func TestWithdrawLeavesTheOtherRequests(t *testing.T) {
	args := func(key string) [][]byte { return [][]byte{[]byte("INCR"), []byte(key)} }
	precondition := Precondition{IsSet: true, User: "shop"}
	requests := []struct {
		client  string
		encoded []byte
	}{
		{"ada", AppendCommand(precondition.Append(nil), 0, args("0"))},
		{"ada", AppendCommand(AppendAttempt(AppendChain(nil, true), 1, 1), 0, args("1"))},
		{"bob", AppendMulti(AppendChain(nil, false), nil, []MultiCommand{{ReadyReply: []byte("x")}, {Args: args("2")}})},
		{"bob", AppendCommand(nil, 0, args("3"))},
	}
	m := newReplica(t).m
	for mask := range 1 << len(requests) {
		var l LocalBatch
		var body []byte
		var want []string
		for i, r := range requests {
			body = append(l.SwitchClient(body, r.client), r.encoded...)
			l.Ops = append(l.Ops, LocalOp{Kind: OpRequest, DB: uint32(i)}, LocalOp{Kind: OpReply})
			if mask>>i&1 == 0 {
				want = append(want, r.client+" "+string(r.encoded))
			}
		}
		rest, removed := m.Withdraw(&l, body, func(op *LocalOp) bool { return mask>>op.DB&1 == 1 })
		var got []string
		for s := (logEntrySummary{commandTable: m.o.CommandTable, decoder: decoder{b: rest}}); s.decoder.remaining() > 0; {
			for rest[s.decoder.offset] == requestClient {
				s.decoder.byte()
				s.clientName = string(s.decoder.bytes())
			}
			start := s.decoder.offset
			s.request()
			got = append(got, s.clientName+" "+string(rest[start:s.decoder.offset]))
		}
		if !slices.Equal(got, want) || removed != len(requests)-len(want) {
			t.Errorf("without %04b, %d are removed and %q are left, want %q", mask, removed, got, want)
		}
		for i := range requests {
			if mask>>i&1 == 0 {
				continue
			}
			var commands []string
			for _, args := range l.WithdrawnCommands(2 * i) {
				commands = append(commands, fmt.Sprintf("%s", args))
			}
			if !slices.Equal(commands, []string{fmt.Sprintf("[INCR %d]", i)}) {
				t.Errorf("without %04b, request %d has the commands %q", mask, i, commands)
			}
		}
	}
}
