package sm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/command"
)

// describedMax is how many different pairs of a command and a client Describe names.
const describedMax = 32

// Describe tells an operator which commands an entry has, and which clients sent them. Of the
// arguments it shows only a key, since the others may be secret:
//
//	SET "a" and 2 more from client "web"; EVAL from client "report"; through node "10.0.0.1:6379"
func (m *Machine) Describe(entry []byte) string {
	s := entrySummary{table: m.o.Table, d: decoder{b: entry}}
	h, ok := m.batchHeader(&s.d)
	if !ok {
		return "no commands that this version can read"
	}
	for i := 0; i < h.Count && !s.d.bad; i++ {
		s.request()
	}
	var b strings.Builder
	for _, c := range s.commands {
		if b.WriteString(c.name); c.key != nil {
			fmt.Fprintf(&b, " %.64q", c.key)
		}
		if c.more > 0 {
			fmt.Fprintf(&b, " and %d more", c.more)
		}
		if c.client != "" {
			fmt.Fprintf(&b, " from client %q", c.client)
		}
		b.WriteString("; ")
	}
	if s.others > 0 {
		fmt.Fprintf(&b, "%d other commands; ", s.others)
	}
	return b.String() + fmt.Sprintf("through node %q", cmp.Or(m.nameOf(h.Node), fmt.Sprintf("%016x", h.Node)))
}

// EmptyEntry returns an entry to apply instead of one that is skipped, or nil if that is not a
// batch. It has the batch's number and none of its requests. Without the number, all later batches
// of the same node would be refused.
func (m *Machine) EmptyEntry(entry []byte) []byte {
	h, ok := m.batchHeader(&decoder{b: entry})
	if !ok {
		return nil
	}
	h.Count = 0
	return SealBatch(nil, h, nil)
}

func (m *Machine) batchHeader(d *decoder) (Header, bool) {
	if kind, err := d.preamble(m.KnownSemantics()); err != nil || kind != entryBatch {
		return Header{}, false
	}
	h, err := d.header()
	return h, err == nil
}

// entrySummary gathers the commands of an entry.
type entrySummary struct {
	table    *command.Table
	d        decoder
	client   string
	commands []commandSummary
	others   int // the number of commands that did not fit into commands
}

type commandSummary struct {
	name, client string
	key          []byte // the key of the first such command
	more         int
}

func (s *entrySummary) request() {
	kind, client := s.d.kind()
	if client != nil {
		s.client = string(client)
	}
	if kind == requestChainFirst || kind == requestChainNext || kind == requestRemoval {
		kind = s.d.byte()
	}
	if kind == requestAttempt {
		s.d.number()
		s.d.number()
		kind = s.d.byte()
	}
	ops := 0
	switch kind {
	case requestCommand:
		s.command()
	case requestMulti:
		for range s.d.count(guardSizeMin) {
			s.d.guard()
		}
		s.add("MULTI", nil)
		ops = s.d.count(opSizeMin)
	case requestFromSource:
		_, _, _, _, ops = s.d.sourceRequestHead()
	case requestLockKeys, requestPart, requestResult, requestAbortJob, requestLockDatabase, requestChunk, requestLongResult:
		s.add("a step of a large request", s.d.skipJobRequest(kind))
	default:
		s.d.fail()
	}
	for range ops {
		if s.d.byte() == opCommand {
			s.command()
		}
	}
}

func (s *entrySummary) command() {
	_, args := s.d.command(nil)
	if s.d.bad {
		return
	}
	if name := string(args[0]); (name == command.RunAs || name == command.LeaseAs) && len(args) > 2 {
		args = args[2:]
	}
	spec := s.table.Lookup(args[0])
	if spec == nil {
		s.add(fmt.Sprintf("%.32q", args[0]), nil)
		return
	}
	var key []byte
	if spec.Arity.Allows(len(args)) {
		if at := spec.Keys.Positions(nil, args); len(at) > 0 {
			key = args[at[0]]
		}
	}
	s.add(strings.TrimSpace(spec.Name), key)
}

func (s *entrySummary) add(name string, key []byte) {
	switch i := slices.IndexFunc(s.commands, func(c commandSummary) bool { return c.name == name && c.client == s.client }); {
	case i >= 0:
		s.commands[i].more++
	case len(s.commands) < describedMax:
		s.commands = append(s.commands, commandSummary{name: name, client: s.client, key: key})
	default:
		s.others++
	}
}
