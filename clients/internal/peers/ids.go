package peers

// An ID that clients may pass to other members has this form:
//
//	1 | 8 bits of the owner's node ID | a serial number
//
// Each process starts its serial numbers at random. Ranges from the log would rule out duplicates,
// but a member accepts connections without a quorum, and a log may lose its end in a power loss.
// Two processes of a member with a million connections each overlap with a probability of 1.5e-5
// in short IDs. If several members have the same 8 bits, all of them are asked.
const (
	ownerBits       = 8
	shortSerialBits = 37 // 14 digits, which Lua 5.1 prints without an exponent
	longSerialBits  = 44 // 53 bits in all, which JavaScript represents exactly
)

// ShortID returns the ID that a member gives to a connection.
func ShortID(node, serial uint64) uint64 { return newID(node, serial, shortSerialBits) }

// LongID returns the ID of a cursor.
func LongID(node, serial uint64) uint64 { return newID(node, serial, longSerialBits) }

func newID(node, serial uint64, serialBits int) uint64 {
	return (1<<ownerBits|node%(1<<ownerBits))<<serialBits | serial%(1<<serialBits)
}

// MayOwn reports whether an ID may come from a member.
func MayOwn(node, id uint64) bool { return ShortID(node, id) == id || LongID(node, id) == id }
