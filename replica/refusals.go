package replica

import "github.com/redoubt-db/redoubt/replica/internal/raftwire"

// Refusal is a host whose certificate Raft's port refused, or that refused this node's.
type Refusal = raftwire.Refusal

// Refusals lists those of the last minutes, by host.
func (r *Replica) Refusals() []Refusal { return r.wire.Refusals() }
