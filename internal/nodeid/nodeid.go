// Package nodeid says which node IDs belong to local members.
//
// A node is a local member from its first startup to its removal, so its ID can carry that fact.
// Raft's membership, the state machine and the node's own directory then all know it, and cannot
// disagree. A flag in the log would have to be added to three formats, and would be unknown to a
// node that has not opened its log yet.
//
// Other nodes have random IDs below 2^53. Local members have the even IDs from 2^53 to 2^54, which
// a float64 also holds exactly.
package nodeid

const localBit = 1 << 53

// Local makes the ID of a local member from a random number.
func Local(random uint64) uint64 { return localBit | (random<<1)%localBit }

// IsLocal reports whether an ID is that of a local member.
func IsLocal(id uint64) bool { return id == Local(id>>1) }
