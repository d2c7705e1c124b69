// Package grouplog joins the logs that each node keeps of its own clients, such as the slow log,
// for a connection that sees one server. It starts no goroutine.
//
//	LOG name count     the newest entries and the givenIDs, encoded with gob
//	LOG name RESET
package grouplog

import (
	"encoding/gob"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// Verb begins a request to another node.
const Verb = "LOG"

const resetWord = "RESET"

// Session is the connection that has sent a command.
type Session interface {
	// AskNodes sends a request to the other nodes that the connection sees, if there are any. then
	// gets their replies, and returns that of the command. They are nil if it sees only this node.
	AskNodes(request []string, then func(replies []string) resp.Value) resp.Value
}

// Log is one log of this node, whose entries are of type E.
type Log[E any] struct {
	Name    string
	Entries interface {
		Newest(count int) []E
		Reset()
	}
	// Identify returns the field with an entry's ID, and when the entry was created.
	Identify  func(*E) (id *int64, createdAt time.Time)
	Numbering *Numbering
	Compare   func(a, b E) int // is positive if a is shown before b
	Max       int              // number of entries
	// Merge adds an older entry of another node to a newer one, if they are about the same thing.
	// It may be nil.
	Merge func(newer *E, older E) bool
}

// Newest passes up to count entries to reply, the newest first.
func (l Log[E]) Newest(s Session, count int, reply func([]E) resp.Value) resp.Value {
	asked := max(count, min(l.Max, numberedAheadMax))
	if l.Merge != nil {
		asked = max(count, l.Max)
	}
	return s.AskNodes([]string{Verb, l.Name, strconv.Itoa(asked)}, func(replies []string) resp.Value {
		if replies == nil {
			return reply(l.Entries.Newest(count))
		}
		lists := [][]E{l.Entries.Newest(asked)}
		var furthest givenIDs
		for _, text := range replies {
			var list []E
			var given givenIDs
			decoder := gob.NewDecoder(strings.NewReader(text))
			if decoder.Decode(&list) == nil {
				lists = append(lists, list)
			}
			if decoder.Decode(&given) == nil && given.NextID > furthest.NextID {
				furthest = given
			}
		}
		all := l.renumber(lists, furthest)
		slices.SortStableFunc(all, func(a, b E) int { return l.Compare(b, a) })
		var merged []E
		for _, e := range all {
			isMerged := false
			for i := 0; l.Merge != nil && i < len(merged) && !isMerged; i++ {
				isMerged = l.Merge(&merged[i], e)
			}
			if !isMerged && len(merged) < min(count, l.Max) {
				merged = append(merged, e)
			}
		}
		return reply(merged)
	})
}

// Reset empties the logs.
func (l Log[E]) Reset(s Session) resp.Value {
	l.Entries.Reset()
	return s.AskNodes([]string{Verb, l.Name, resetWord}, func([]string) resp.Value { return resp.OK() })
}

// Answer takes the last argument of another node's request.
func (l Log[E]) Answer(arg string) resp.Value {
	if arg == resetWord {
		l.Entries.Reset()
		return resp.OK()
	}
	var encoded strings.Builder
	count, err := strconv.Atoi(arg)
	encoder := gob.NewEncoder(&encoded)
	if err != nil || count < 0 || encoder.Encode(l.Entries.Newest(count)) != nil || encoder.Encode(l.Numbering.given()) != nil {
		return resp.Error("ERR the request for a log is not understood")
	}
	return resp.BulkString(encoded.String())
}
