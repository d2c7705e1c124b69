package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// readResting runs a read for a script whose view is pinned. A short read keeps the store's lock. A long one runs without it.
func (n *Nested) readResting(spec *Spec) (v resp.Value, err error) {
	view, work := n.View, n.work
	view.Release() // forget what the last command held
	defer func() { view.Pauses, view.Quick = false, false }()
	if spec.Flags&Long == 0 && view.Quickly(func() { v, err = spec.Read(&n.read) }) {
		return v, err
	}
	defer func() {
		if !view.Passed() {
			return
		}
		switch reason := recover().(type) {
		case nil:
		case *keyspace.DiskError:
			err = reason.Err // the script will begin again
		default:
			panic(reason)
		}
	}()
	view.Pauses, n.work = true, work
	return spec.Read(&n.read)
}
