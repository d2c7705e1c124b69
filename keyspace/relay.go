package keyspace

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// The node of a publisher relays its messages to the other shards, and repeats a request until it
// has a reply. Each shard records the last request of each node, so that it publishes them once.

const (
	relayBytesMax = 32 << 20 // per request; further messages stay in this shard
	relayOverhead = 32       // bytes that each message is charged in addition to its length

	// relayIncarnationsMax is for how many processes of a node the last request is recorded. The
	// kernel may deliver a request long after its process has died.
	relayIncarnationsMax = 4

	relayRowPrefix = mvcc.TransientMetaPrefix + "relayed/"
	// RelayIDBytes is the length of an encoded RelayID.
	RelayIDBytes = 3 * 8
)

// RelayID identifies a request with messages of another shard.
type RelayID struct {
	Node        uint64 `json:"node"`
	Incarnation uint64 `json:"incarnation"` // random for each process
	Serial      uint64 `json:"serial"`
}

// Append encodes the ID.
func (id RelayID) Append(b []byte) []byte {
	for _, n := range [...]uint64{id.Node, id.Incarnation, id.Serial} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

// DecodeRelayID decodes the first RelayIDBytes bytes.
func DecodeRelayID(b []byte) RelayID {
	return RelayID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), binary.BigEndian.Uint64(b[16:])}
}

// Relay queues a copy of a message for the other shards, if there are any.
func Relay(tx *Tx, channel, payload []byte, sharded bool) {
	if s := tx.space; s.slotTable != nil && s.relayBytes < relayBytesMax {
		before, size := s.messagesToRelay, s.relayBytes
		tx.undoFuncs = append(tx.undoFuncs, func() { s.messagesToRelay, s.relayBytes = before, size })
		s.messagesToRelay = append(before, PubSubMessage{Channel: bytes.Clone(channel), Payload: bytes.Clone(payload), Sharded: sharded})
		s.relayBytes += len(channel) + len(payload) + relayOverhead
	}
}

// TakeRelayed returns what Relay has queued since the last call.
func (s *Space) TakeRelayed() (list []PubSubMessage) {
	list, s.messagesToRelay, s.relayBytes = s.messagesToRelay, nil, 0
	return list
}

// AcceptRelay records a request, and reports whether it is new. It cannot be rolled back.
func AcceptRelay(tx *Tx, id RelayID) bool {
	row := id.Append(nil)
	for earlier := range slices.Chunk(tx.space.lastRelays[id.Node], RelayIDBytes) {
		switch last := DecodeRelayID(earlier); {
		case last.Incarnation == id.Incarnation && last.Serial >= id.Serial:
			return false
		case last.Incarnation != id.Incarnation && len(row) < relayIncarnationsMax*RelayIDBytes:
			row = append(row, earlier...)
		}
	}
	tx.space.lastRelays[id.Node] = row
	tx.batch.StoreMeta(string(binary.BigEndian.AppendUint64([]byte(relayRowPrefix), id.Node)), row)
	return true
}

func (s *Space) loadRelays() {
	s.lastRelays = map[uint64][]byte{}
	_, rows := s.Store.TakeMetas(relayRowPrefix)
	for _, row := range rows {
		s.lastRelays[DecodeRelayID(row).Node] = row
	}
}
