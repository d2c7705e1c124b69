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
	s := logEntrySummary{commandTable: m.o.CommandTable, decoder: decoder{b: entry}}
	h, ok := m.batchHeader(&s.decoder)
	if !ok {
		return "no commands that this version can read"
	}
	for i := 0; i < h.Count && !s.decoder.malformed; i++ {
		s.request()
	}
	var b strings.Builder
	for _, c := range s.commands {
		if b.WriteString(c.commandName); c.firstKey != nil {
			fmt.Fprintf(&b, " %.64q", c.firstKey)
		}
		if c.repeatCount > 0 {
			fmt.Fprintf(&b, " and %d more", c.repeatCount)
		}
		if c.clientName != "" {
			fmt.Fprintf(&b, " from client %q", c.clientName)
		}
		b.WriteString("; ")
	}
	if s.omittedCommands > 0 {
		fmt.Fprintf(&b, "%d other commands; ", s.omittedCommands)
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

func (m *Machine) batchHeader(d *decoder) (BatchHeader, bool) {
	if kind, err := d.preamble(m.KnownSemantics()); err != nil || kind != entryBatch {
		return BatchHeader{}, false
	}
	h, err := d.header()
	return h, err == nil
}

// logEntrySummary gathers the commands of an entry.
type logEntrySummary struct {
	commandTable    *command.Table
	decoder         decoder
	clientName      string
	commands        []commandSummary
	omittedCommands int // the number of commands that did not fit into commands
}

type commandSummary struct {
	commandName, clientName string
	firstKey                []byte // the key of the first such command
	repeatCount             int
}

func (s *logEntrySummary) request() {
	kind, client := s.decoder.kind()
	if client != nil {
		s.clientName = string(client)
	}
	if kind == requestChainFirst || kind == requestChainNext || kind == requestRemoval {
		kind = s.decoder.byte()
	}
	if kind = s.decoder.skipFootprint(kind); kind == requestAttempt {
		s.decoder.number()
		s.decoder.number()
		kind = s.decoder.byte()
	}
	ops := 0
	switch kind {
	case requestCommand:
		s.command()
	case requestMulti:
		for range s.decoder.count(guardSizeMin) {
			s.decoder.guard()
		}
		s.add("MULTI", nil)
		ops = s.decoder.count(opSizeMin)
	case requestFromSource:
		_, _, _, _, ops = s.decoder.sourceRequestHead()
	case requestLockKeys, requestPart, requestResult, requestAbortJob, requestLockDatabase, requestChunk, requestLongResult:
		s.add("a step of a large request", s.decoder.skipJobRequest(kind))
	default:
		s.decoder.fail()
	}
	for range ops {
		if s.decoder.byte() == opCommand {
			s.command()
		}
	}
}

func (s *logEntrySummary) command() {
	_, args := s.decoder.command(nil)
	if s.decoder.malformed {
		return
	}
	args = command.Unwrap(args)
	spec := s.commandTable.Lookup(args[0])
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

func (s *logEntrySummary) add(name string, key []byte) {
	switch i := slices.IndexFunc(s.commands, func(c commandSummary) bool {
		return c.commandName == name && c.clientName == s.clientName
	}); {
	case i >= 0:
		s.commands[i].repeatCount++
	case len(s.commands) < describedMax:
		s.commands = append(s.commands, commandSummary{commandName: name, clientName: s.clientName, firstKey: key})
	default:
		s.omittedCommands++
	}
}
