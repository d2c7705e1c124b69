package shards

import (
	"github.com/redoubt-db/redoubt/internal/slot"
)

// READONLY reads may be stale, but those of one connection never go back in time. A forwarded read
// could, if it goes to a different member than before, or to one that has not seen its slot leave
// and return. In these cases the member first catches up with its leader.

// readSource is where a client's reads of one shard came from.
type readSource struct {
	conn           *forwardingConn
	slotMapVersion uint64 // Cluster.slotMapVersion when the member last caught up
}

// keepMonotonic returns when a member has all that the client may have seen elsewhere.
func (f *Forwarder) keepMonotonic(t *slot.Table, id uint64, u *forwardingConn, stale bool) error {
	now := readSource{u, f.cluster.slotMapVersion.Load()}
	last, used := f.readSourcesByShard[id]
	if !used {
		last = readSource{u, f.initialMapVersion}
		f.readSourcesByShard[id] = last
	}
	if !stale || last == now {
		return nil
	}
	_, _, err := f.cluster.callAddress(u.address, callTimeout, "PING", &peerRequest{Cluster: t.Cluster, To: id, Linearizable: true})
	if err != nil && !isError(err, errBadRequest) { // release 0.3.0 returns this error after it has caught up
		return err
	}
	f.readSourcesByShard[id] = now
	return nil
}
