package sm

import (
	"bytes"
	"fmt"
	"iter"
)

// Withdraw removes requests from a batch that is not in the log. It returns the new body and the
// number of removed requests, and leaves the old body as it is. Their ops become OpWithdrawn.
func (m *Machine) Withdraw(l *LocalBatch, body []byte, isWithdrawn func(*LocalOp) bool) (rest []byte, removed int) {
	s := logEntrySummary{commandTable: m.o.CommandTable, decoder: decoder{b: body}}
	rest = make([]byte, 0, len(body))
	lacksName := false // a removed request may have named the client of the next ones
	for i := range l.Ops {
		op := &l.Ops[i]
		if op.Kind != OpRequest {
			continue
		}
		start := s.decoder.offset
		s.request()
		request := body[start:s.decoder.offset]
		if isWithdrawn(op) {
			l.withdraw(i, request)
			lacksName = s.clientName != ""
			removed++
			continue
		}
		if lacksName {
			rest = AppendClient(rest, s.clientName)
			lacksName = false
		}
		rest = append(rest, request...)
	}
	if s.decoder.malformed || s.decoder.remaining() > 0 {
		panic(fmt.Sprintf("sm: %d ops do not match a body of %d bytes", len(l.Ops), len(body)))
	}
	return rest, removed
}

func (l *LocalBatch) withdraw(opIndex int, request []byte) {
	if l.withdrawnRequests == nil {
		l.withdrawnRequests = map[int][]byte{}
	}
	l.withdrawnRequests[opIndex] = bytes.Clone(request)
	l.Ops[opIndex].Kind = OpWithdrawn
}

// WithdrawnCommands is CommandsOf for an OpWithdrawn. A step of a background job has none.
func (l *LocalBatch) WithdrawnCommands(opIndex int) iter.Seq2[uint32, [][]byte] {
	d := decoder{b: l.withdrawnRequests[opIndex]}
	kind, _ := d.kind()
	d.skipPrefixes(kind)
	return CommandsOf(d.b[d.offset-1:])
}
