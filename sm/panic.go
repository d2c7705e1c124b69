package sm

import (
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/keyspace"
)

// A bug in code that only reads costs that request, never the node. Otherwise a client that retries
// at the next member would end the whole group. A broken invariant of the store still stops the
// node. These goroutines work for readers:
//
//	event loops and the pool, also for blocked reads  RunRead, and clients/panic.go
//	the change feed's shared reader                   WithSpace, and watch.Options.Guard
//	etcd's calls, and the shared reader of watches    etcd/calls.go, WithSpace
//	exports, backups, snapshots and content checks    Guard
//	pages for replica groups and slot moves           WithSpace
//	the console, and requests to several members      net/http, pool.Group

// Guard runs work that only reads, and returns an error if it panics. reader names it in the log.
// work has to release its locks with defer.
func (m *Machine) Guard(reader string, work func() error) (err error) {
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case *keyspace.DiskError:
			err = reason.Err
		default:
			m.reportPanic(reader, reason)
			err = errInternal
		}
	}()
	return work()
}

// reportPanic reports a panic of a handler. It panics again if the handler was not the cause.
func (m *Machine) reportPanic(name string, reason any) {
	if _, isDisk := reason.(*keyspace.DiskError); isDisk || m.runsOnScratchStore || IsInvariantPanic(reason) {
		panic(reason)
	}
	m.counts.handlerPanics.Add(1)
	if m.o.OnPanic != nil {
		m.o.OnPanic(name, reason, debug.Stack())
	}
}

// IsInvariantPanic reports whether the panic that is being recovered is due to a broken invariant
// of the store or the machine. Then the node has to stop. A run-time error in package mvcc itself
// does not count, since a reader may have passed it the wrong bytes.
func IsInvariantPanic(reason any) bool {
	text, _ := reason.(string)
	return hasAnyPrefix(text, "mvcc:", "sm:", "slab:", "ranked:") || panickedIn("lease.", "mvcc/internal/")
}

func hasAnyPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}

// module is the prefix of this program's packages in function names.
const module = "github.com/redoubt-db/redoubt/"

// panickedIn reports whether the panic that is being recovered began in one of some packages, or in
// a function that these called, such as slices.Insert.
func panickedIn(packages ...string) bool {
	var pcs [64]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(1, pcs[:])])
	raised := false // true once the frames of the recovery itself have been skipped
	for {
		f, more := frames.Next()
		switch {
		case f.Function == "runtime.gopanic":
			raised = true
		case raised && strings.HasPrefix(f.Function, module):
			return hasAnyPrefix(f.Function[len(module):], packages...)
		}
		if !more {
			return false
		}
	}
}
