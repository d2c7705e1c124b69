package subscribers

import (
	"cmp"
	"encoding/binary"
	"errors"
)

// Kind is one of the three ways to subscribe. Each has its own set of names.
type Kind uint8

const (
	Channel      Kind = iota // SUBSCRIBE
	Pattern                  // PSUBSCRIBE
	ShardChannel             // SSUBSCRIBE
	Kinds
)

// Op is what a report does to the counts of its member.
type Op uint8

const (
	Begin  Op = iota + 1 // replaces all counts, and starts an epoch
	Update               // replaces the counts that it names, and starts the next epoch
	End                  // removes all counts, and has none itself
)

// Topic is what a client subscribes to.
type Topic struct {
	Kind Kind
	Name string
}

// Compare orders topics by kind and name.
func (t Topic) Compare(u Topic) int {
	return cmp.Or(cmp.Compare(t.Kind, u.Kind), cmp.Compare(t.Name, u.Name))
}

// Count is the number of one member's clients that subscribe to a topic.
type Count struct {
	Topic
	Subscribers uint32
}

// Report changes the counts of one member. Counts are absolute.
type Report struct {
	Op     Op
	NodeID uint64
	// Epoch is an odd number that the member chooses at Begin. Update and End need the
	// current one. So a member notices that the leader has removed its counts, and a delayed End
	// does not remove those of a member that has reported since.
	Epoch  uint64
	Counts []Count
}

// NextEpoch returns the epoch after an Update.
func NextEpoch(epoch uint64) uint64 { return epoch + 2 }

// An encoded report is the format, the op, the node and the epoch. Each count follows with its
// kind, its number, and its length-prefixed name. Numbers are big endian.
const (
	reportFormat      = 1
	reportHeaderBytes = 1 + 1 + 8 + 8
	countHeaderBytes  = 1 + 4 + 4
)

var errReport = errors.New("subscribers: damaged report")

// Encode returns the report as the log and the store have it.
func (r Report) Encode() []byte {
	b := append(make([]byte, 0, 128), reportFormat, byte(r.Op))
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, r.NodeID), r.Epoch)
	for _, c := range r.Counts {
		b = binary.BigEndian.AppendUint32(append(b, byte(c.Kind)), c.Subscribers)
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(c.Name))), c.Name...)
	}
	return b
}

// Decode is the reverse of Encode. The result does not alias b.
func Decode(b []byte) (Report, error) {
	if len(b) < reportHeaderBytes || b[0] != reportFormat || Op(b[1]) < Begin || Op(b[1]) > End {
		return Report{}, errReport
	}
	r := Report{Op: Op(b[1]), NodeID: binary.BigEndian.Uint64(b[2:]), Epoch: binary.BigEndian.Uint64(b[10:])}
	for b = b[reportHeaderBytes:]; len(b) > 0; {
		if len(b) < countHeaderBytes || Kind(b[0]) >= Kinds || r.Op == End {
			return Report{}, errReport
		}
		end := countHeaderBytes + uint64(binary.BigEndian.Uint32(b[5:]))
		if end > uint64(len(b)) {
			return Report{}, errReport
		}
		r.Counts = append(r.Counts, Count{Topic{Kind(b[0]), string(b[countHeaderBytes:end])}, binary.BigEndian.Uint32(b[1:])})
		b = b[end:]
	}
	return r, nil
}
