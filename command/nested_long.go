package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// readPinned runs a read for a script whose view is pinned. A short read keeps the store's lock. A
// long one runs without it.
func (c *ScriptCalls) readPinned(spec *Spec) (v resp.Value, err error) {
	view, work := c.View, c.lastCallSteps
	view.Release() // unpin what the previous command read
	defer func() { view.MayReleaseLock, view.DeferLongScans = false, false }()
	if spec.ReadSize.Keys != ManyKeys && view.TryQuick(func() { v, err = spec.Read(&c.readCall) }) {
		return v, err
	}
	defer func() {
		if !view.IsCompacted() {
			return
		}
		switch reason := recover().(type) {
		case nil:
		case *keyspace.DiskError:
			err = reason.Err // the script will restart
		default:
			panic(reason)
		}
	}()
	view.MayReleaseLock, c.lastCallSteps = true, work
	return spec.Read(&c.readCall)
}
