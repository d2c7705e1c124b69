package replica

import "github.com/redoubt-db/redoubt/replica/internal/raftwire"

// TLSRefusal is a host whose certificate Raft's port refused, or that refused this node's.
type TLSRefusal = raftwire.TLSRefusal

// Refusals lists those of the last minutes, by host.
func (r *Replica) Refusals() []TLSRefusal { return r.wireTransport.Refusals() }
