package shards

import (
	"bytes"
	"math"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/router"
)

// WAIT and WAITAOF cover all earlier writes of a connection. It remembers what each shard has
// confirmed since its last write there, and asks only those that have not confirmed enough.

// waitGrace is the time for the reply of a shard that has used the whole timeout.
const waitGrace = 250 * time.Millisecond

// Acks say how many members of a shard are known to have all writes of a connection.
//
// Every write that takes effect has a quorum, even if its shard is down by now. A write that has
// failed counts as having no replica, until a WAIT has reported that and the connection writes
// again. Otherwise a pooled connection would fail the locks of all its later users.
type Acks struct {
	Shard                    uint64
	IsInDoubt                bool // a write has failed or has an unknown outcome, and no WAIT has reported that yet
	HasFailed                bool // a WAIT has reported such a write, and the connection has not written since
	replicas                 int64
	localDisks, replicaDisks int64
}

// Wait runs WAIT or WAITAOF at a node of the shard self. It updates list, which must not be empty,
// and returns its lowest counts.
func (f *Forwarder) Wait(e *Request, self uint64, list []*Acks) resp.Value {
	onDisk, last := len(e.Args) == 4, len(e.Args)-1
	wanted, isCount := keyspace.ParseInt(e.Args[last-1])
	millis, isTime := keyspace.ParseInt(e.Args[last])
	if !isCount || !isTime || millis < 0 || onDisk && (wanted < 0 || string(e.Args[1]) != "0" && string(e.Args[1]) != "1") {
		return f.send(e, self)[0] // for the text of the error
	}
	if millis > 0 {
		e.Timeout = time.Duration(min(millis, math.MaxInt32))*time.Millisecond + waitGrace
	}
	var ids []uint64
	var asked []*Acks
	for _, a := range list {
		a.HasFailed = a.HasFailed || a.IsInDoubt
		a.IsInDoubt = false
		if a.Shard != self && !a.HasFailed {
			a.replicas = max(a.replicas, f.cluster.restOfQuorum(a.Shard))
		}
		if a.Shard == self || !onDisk && a.replicas < wanted || onDisk && (a.localDisks == 0 || a.replicaDisks < wanted) {
			ids, asked = append(ids, a.Shard), append(asked, a)
		}
	}
	for i, v := range f.send(e, ids...) {
		if !v.IsError() {
			asked[i].record(v.Encode(e.Proto))
		} else if !bytes.HasPrefix(v.Text(), []byte("CLUSTERDOWN")) {
			return v
		}
	}
	lowest := *list[0]
	for _, a := range list {
		lowest.replicas = min(lowest.replicas, a.replicas)
		lowest.localDisks, lowest.replicaDisks = min(lowest.localDisks, a.localDisks), min(lowest.replicaDisks, a.replicaDisks)
	}
	if onDisk {
		return resp.Array(resp.Int(lowest.localDisks), resp.Int(lowest.replicaDisks))
	}
	return resp.Int(lowest.replicas)
}

func (a *Acks) record(reply []byte) {
	raise := func(count *int64, reply []byte) {
		n, _ := router.SplitHeader(reply)
		*count = max(*count, int64(n))
	}
	if reply[0] == ':' {
		raise(&a.replicas, reply)
	} else if counts := router.Elements(reply); len(counts) == 2 {
		raise(&a.localDisks, counts[0])
		raise(&a.replicaDisks, counts[1])
	}
}

// restOfQuorum returns how many replicas each acknowledged write of another shard has at least.
func (c *Cluster) restOfQuorum(id uint64) int64 {
	h, _ := c.lastHello(id)
	var voters int64
	for _, n := range h.Nodes {
		if n.IsVoter {
			voters++
		}
	}
	return voters / 2
}
