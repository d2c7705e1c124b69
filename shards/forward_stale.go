package shards

import (
	"github.com/redoubt-db/redoubt/internal/slot"
)

// READONLY reads may be stale, but those of one connection never go back in time. A forwarded read
// could, if it goes to a different member than before, or to one that has not seen its slot leave
// and return. In these cases the member first catches up with its leader.

// readSource is where a client's reads of one shard came from.
type readSource struct {
	u          *upstream
	mapVersion uint64 // Cluster.mapVersion when the member last caught up
}

// keepMonotonic returns when a member has all that the client may have seen elsewhere.
func (f *Forwarder) keepMonotonic(t *slot.Table, id uint64, u *upstream, stale bool) error {
	now := readSource{u, f.c.mapVersion.Load()}
	last, used := f.sources[id]
	if !used {
		last = readSource{u, f.firstMapVersion}
		f.sources[id] = last
	}
	if !stale || last == now {
		return nil
	}
	_, _, err := f.c.callAddress(u.address, callTimeout, "PING", &request{Cluster: t.Cluster, To: id, Linearizable: true})
	if err != nil && !isError(err, errBadRequest) { // release 0.3.0 returns this error after it has caught up
		return err
	}
	f.sources[id] = now
	return nil
}
