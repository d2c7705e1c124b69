package sm

import (
	"github.com/redoubt-db/redoubt/command"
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
			m.reportPanic(&command.Spec{Name: reader}, reason)
			err = errInternal
		}
	}()
	return work()
}
