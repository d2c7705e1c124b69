package peers

// An ID that clients may pass to other members has 53 bits, which JavaScript represents exactly:
//
//	1 | 8 bits of the owner's node ID | 44 bits of a serial number
//
// Each process starts its serial numbers at random. Ranges from the log would rule out duplicates,
// but a member accepts connections without a quorum, and a log may lose its end in a power loss.
// Two processes of a member with a million connections each overlap with a probability of 1e-7.
// If several members have the same 8 bits, all of them are asked.
const (
	serialBits = 44
	ownerBits  = 8
)

// ID returns the ID that a member gives to a connection or cursor.
func ID(node, serial uint64) uint64 {
	return (1<<ownerBits|node%(1<<ownerBits))<<serialBits | serial%(1<<serialBits)
}

// MayOwn reports whether an ID may come from a member.
func MayOwn(node, id uint64) bool { return ID(node, id) == id }
