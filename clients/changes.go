package clients

import (
	"bytes"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/watch"
)

// The change feed is read like a stream, with XREAD, XRANGE, XREVRANGE, XLEN and XINFO STREAM. It
// is not a key, so these commands have separate entries for it, which run off the event loops and
// concurrently with apply. Commands that would write to it are refused.

// feedHandlers maps stream commands to their handlers for the change feed. Commands that are
// missing here are refused as writes.
var feedHandlers = map[string]run{
	"xread":          readChangeFeed,
	"xrange":         func(s *Session, args [][]byte) resp.Value { return rangeOfChanges(s, args, false) },
	"xrevrange":      func(s *Session, args [][]byte) resp.Value { return rangeOfChanges(s, args, true) },
	"xlen":           countChanges,
	"xinfo|stream":   describeChanges,
	"xinfo|groups":   func(*Session, [][]byte) resp.Value { return resp.Array() },
	"xreadgroup":     refuseChangeGroup,
	"xgroup|create":  refuseChangeGroup,
	"xgroup|destroy": refuseChangeGroup,
}

var (
	errChangesWritten = resp.Error("ERR __changes__ is the log of changes: only XREAD, XRANGE, XREVRANGE, XLEN and XINFO STREAM take it")
	errChangesGroup   = resp.Error("ERR __changes__ has no consumer groups: each reader gets all changes, and keeps the last id itself")
	errChangesName    = resp.Error("ERR the name is not understood: __changes[+prev][+keys][+progress]__[@db__][:pattern] is the " +
		"log of changes")
	errChangesDenied = resp.Error("NOPERM this user may not read all keys that match: name a pattern that its rules allow, as in " +
		"__changes__:user:*")
	errChangesMixed = resp.Error("ERR __changes__ and streams cannot be read in one call")
)

// feedForm returns the entry that runs a command on the change feed, or nil if the command does not
// take a stream.
func feedForm(spec *command.Spec, e *commandEntry) *commandEntry {
	if spec.ACLCategories&acl.Stream == 0 || len(spec.Subcommands) > 0 || spec.Keys.None() {
		return nil
	}
	own := *spec
	own.Read, own.Write, own.Keys = nil, nil, command.KeyPositions{} // the feed is not a key
	own.Flags |= command.NoMulti
	r := feedHandlers[e.name]
	if r == nil {
		r = func(*Session, [][]byte) resp.Value { return errChangesWritten }
	}
	return &commandEntry{Spec: &own, name: e.name, stats: e.stats, windowBit: e.windowBit, sessionHandler: r}
}

// namesFeed reports whether the arguments of a stream command name the change feed.
func (e *commandEntry) namesFeed(args [][]byte) bool {
	if first := e.Keys.First; first > 0 {
		return first < len(args) && watch.IsName(args[first])
	}
	if !slices.ContainsFunc(args, watch.IsName) {
		return false
	}
	return slices.ContainsFunc(e.Keys.Positions(nil, args), func(i int) bool { return watch.IsName(args[i]) })
}

func refuseChangeGroup(*Session, [][]byte) resp.Value { return errChangesGroup }

// afterReadIndex replies with the result of work, which runs on the pool as soon as this node has
// applied every write that was acknowledged before the call. A READONLY session waits only for
// those that this node has received.
func (s *Session) afterReadIndex(work func() resp.Value) resp.Value {
	s.suspend()
	s.requestReadIndex(func(err error) {
		if err != nil {
			s.answer(commit.NoQuorum)
			return
		}
		s.svc.pool.Run(func() {
			s.svc.machine.AwaitPublished()
			v, panicked := s.callRecovering(work)
			s.answer(v)
			if panicked {
				s.loop.post(s.closeAfterReplies)
			}
		})
	})
	return resp.None
}

func (s *Session) requestReadIndex(then func(error)) {
	if s.allowsStaleReads {
		s.loop.reads.ReadLocal(then)
		return
	}
	awaitReadIndex(s, 0, then)
}

// readableName parses the name of the change feed as a client wrote it. errReply is set if the name
// is invalid, or if the user may not read all keys that the name covers.
func (s *Session) readableName(args [][]byte, text []byte) (name watch.FeedKey, errReply resp.Value) {
	name, ok := watch.Parse(text)
	switch {
	case !ok:
		return name, errChangesName
	case !s.mayReadAll(s.info.lastCommand.Load(), args, name.Pattern()):
		return name, errChangesDenied
	}
	return name, resp.None
}

// rangeOfChanges is XRANGE, or XREVRANGE if reverse is set.
func rangeOfChanges(s *Session, args [][]byte, reverse bool) resp.Value {
	query, err := command.ParseXRange(args, reverse)
	if err != nil {
		return command.ErrorReply(err)
	}
	name, errReply := s.readableName(args, bytes.Clone(args[1]))
	if !errReply.IsNone() {
		return errReply
	}
	if query.Count == 0 {
		return resp.NullArray()
	}
	return s.afterReadIndex(func() resp.Value {
		found, err := s.svc.changeFeed.Between(name, query, reverse)
		if err != nil {
			return command.ErrorReply(err)
		}
		return found.Value()
	})
}

// countChanges is XLEN. It returns the number of revisions that can be read.
func countChanges(s *Session, args [][]byte) resp.Value {
	if _, ok := watch.Parse(args[1]); !ok {
		return errChangesName
	}
	return s.afterReadIndex(func() resp.Value {
		now, compacted := s.svc.changeFeed.Revisions()
		return resp.Int(int64(now - compacted))
	})
}

// describeChanges is XINFO STREAM.
func describeChanges(s *Session, args [][]byte) resp.Value {
	name, errReply := s.readableName(args, bytes.Clone(args[2]))
	if !errReply.IsNone() {
		return errReply
	}
	proto := s.proto
	return s.afterReadIndex(func() resp.Value {
		now, compacted := s.svc.changeFeed.Revisions()
		last, err := s.svc.changeFeed.Last(now)
		if err != nil {
			return command.ErrorReply(err)
		}
		var edges [2]*watch.EncodedEntries
		for i := range edges {
			if edges[i], err = s.svc.changeFeed.Between(name, command.XRangeArgs{To: watch.EndOf(now), Count: 1}, i == 1); err != nil {
				return command.ErrorReply(err)
			}
		}
		return resp.Raw(resp.Map(
			resp.BulkString("length"), resp.Int(int64(now-compacted)),
			resp.BulkString("last-generated-id"), resp.BulkString(last.String()),
			resp.BulkString("entries-added"), resp.Int(int64(now)),
			resp.BulkString("compacted"), resp.Int(int64(compacted)),
			resp.BulkString("groups"), resp.Int(0),
			resp.BulkString("first-entry"), edges[0].First(),
			resp.BulkString("last-entry"), edges[1].First()).Append(nil, proto))
	})
}
