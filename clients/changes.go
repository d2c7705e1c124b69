package clients

import (
	"bytes"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/watch"
)

// The log of changes is read like a stream, with XREAD, XRANGE, XREVRANGE, XLEN and XINFO STREAM. It is not a key, so for it these commands have
// separate entries, which run off the event loops and beside apply. Commands that would write to it are refused.

// changeReads maps commands on streams to their functions for the log of changes. Commands that are missing here are refused as writes.
var changeReads = map[string]run{
	"xread":          readChangeLog,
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
	errChangesName    = resp.Error("ERR the name is not understood: __changes[+prev][+keys][+progress]__[@db__][:pattern] is the log of changes")
	errChangesDenied  = resp.Error("NOPERM this user may not read all keys that match: name a pattern that its rules allow, as in __changes__:user:*")
	errChangesMixed   = resp.Error("ERR __changes__ and streams cannot be read in one call")
)

// changesForm returns the entry that runs a command for the log of changes, or nil if the command does not take a stream.
func changesForm(spec *command.Spec, e *entry) *entry {
	if spec.Group != "stream" || len(spec.Sub) > 0 || spec.Keys.None() {
		return nil
	}
	own := *spec
	own.Read, own.Write, own.Keys = nil, nil, command.Keys{} // the log is not a key
	own.Flags |= command.NoMulti
	r := changeReads[e.name]
	if r == nil {
		r = func(*Session, [][]byte) resp.Value { return errChangesWritten }
	}
	return &entry{Spec: &own, name: e.name, stats: e.stats, kind: e.kind, run: r}
}

// ofChanges reports whether the arguments of a command on streams name the log of changes.
func (e *entry) ofChanges(args [][]byte) bool {
	if first := e.Keys.First; first > 0 {
		return first < len(args) && watch.IsName(args[first])
	}
	if !slices.ContainsFunc(args, watch.IsName) {
		return false
	}
	return slices.ContainsFunc(e.Keys.Positions(nil, args), func(i int) bool { return watch.IsName(args[i]) })
}

func refuseChangeGroup(*Session, [][]byte) resp.Value { return errChangesGroup }

// afterIndex replies with the result of work, which runs on the pool as soon as this node has applied every write that was acknowledged before the
// call. A READONLY session does not wait for these writes.
func (s *Session) afterIndex(work func() resp.Value) resp.Value {
	s.wait()
	s.askIndex(func(err error) {
		if err != nil {
			s.answer(commit.NoQuorum)
			return
		}
		s.svc.pool.Run(func() {
			v, broken := s.guardedElsewhere(work)
			s.answer(v)
			if broken {
				s.loop.post(s.endBehindReplies)
			}
		})
	})
	return resp.None
}

func (s *Session) askIndex(then func(error)) {
	if s.stale {
		then(nil)
		return
	}
	s.svc.replica.ReadIndex(then)
}

// readableName parses the name of the log of changes, as a client wrote it. fault is an error reply if the name is wrong, or if the user may not read
// all keys that the name covers.
func (s *Session) readableName(args [][]byte, text []byte) (name watch.Name, fault resp.Value) {
	name, ok := watch.Parse(text)
	switch {
	case !ok:
		return name, errChangesName
	case !s.mayReadAll(s.info.command.Load(), args, name.Pattern()):
		return name, errChangesDenied
	}
	return name, resp.None
}

// rangeOfChanges is XRANGE, or XREVRANGE if down is set.
func rangeOfChanges(s *Session, args [][]byte, down bool) resp.Value {
	asked, err := command.ReadRange(args, down)
	if err != nil {
		return command.ErrorReply(err)
	}
	name, fault := s.readableName(args, bytes.Clone(args[1]))
	if !fault.IsNone() {
		return fault
	}
	if asked.Count == 0 {
		return resp.NullArray()
	}
	return s.afterIndex(func() resp.Value {
		found, err := s.svc.changes.Between(name, asked, down)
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
	return s.afterIndex(func() resp.Value {
		now, compacted := s.svc.changes.Revisions()
		return resp.Int(int64(now - compacted))
	})
}

// describeChanges is XINFO STREAM.
func describeChanges(s *Session, args [][]byte) resp.Value {
	name, fault := s.readableName(args, bytes.Clone(args[2]))
	if !fault.IsNone() {
		return fault
	}
	proto := s.proto
	return s.afterIndex(func() resp.Value {
		now, compacted := s.svc.changes.Revisions()
		last, err := s.svc.changes.Last(now)
		if err != nil {
			return command.ErrorReply(err)
		}
		var edges [2]*watch.Found
		for i := range edges {
			if edges[i], err = s.svc.changes.Between(name, command.RangeAsked{To: watch.BehindAll(now), Count: 1}, i == 1); err != nil {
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
