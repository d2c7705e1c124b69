package raftmsg

import (
	"fmt"
	"math"
)

// HardState is the state that Raft keeps on disk next to the entries.
type HardState struct{ Term, Vote, Commit uint64 }

// Snapshot describes the state machine after an entry of the log. Index is 0 if there is none.
type Snapshot struct {
	Index, Term  uint64 // of that entry
	MachineIndex uint64 // of the last command up to there; the machine does not get Raft's own entries
	Members      Membership
	// HasFile says that the snapshot was received, and a file holds the state until the machine has
	// installed it. Otherwise only the machine's own files do.
	HasFile bool
}

// SnapshotName returns the name of a snapshot's directory.
func SnapshotName(index uint64) string { return fmt.Sprintf("snapshot-%016X", index) }

// SnapshotFileName returns the name of a snapshot's file.
func SnapshotFileName(index uint64) string { return SnapshotName(index) + ".gbsnap" }

// Encode returns the log's record of the snapshot: 2 file name, 4 index, 5 term, 6 membership,
// 9 without a file, 10 shard, 11 kind of machine, 13 the machine's index.
func (s *Snapshot) Encode() []byte {
	b := appendBytes(nil, 2, []byte(SnapshotFileName(s.Index)))
	b = appendBytes(appendNumber(appendNumber(b, 4, s.Index), 5, s.Term), 6, s.Members.encode())
	b = appendNumber(appendBool(b, 9, !s.HasFile), 10, ShardID)
	return appendNumber(appendNumber(b, 11, machineKind), 13, s.MachineIndex)
}

// DecodeSnapshot is the inverse of Snapshot.Encode.
func DecodeSnapshot(b []byte) (Snapshot, error) {
	s := Snapshot{HasFile: true}
	r := fieldReader{rest: b}
	for r.next() {
		switch r.number {
		case 4:
			s.Index = r.value
		case 5:
			s.Term = r.value
		case 6:
			members, err := decodeMembership(r.bytes)
			r.check(err)
			s.Members = members
		case 9:
			s.HasFile = r.value == 0
		case 13:
			s.MachineIndex = r.value
		}
	}
	return s, r.err()
}

// Chunk is a piece of a snapshot's file on its way to a member.
type Chunk struct {
	To, From uint64
	Number   uint64 // from 0
	IsLast   bool   // the last chunk has no data
	Snapshot Snapshot
	Data     []byte
}

// lastChunkCount marks the last chunk. The others have a count of 0, since the size is not known.
const lastChunkCount = math.MaxUint64

// AppendChunk appends a chunk: 1 shard, 2 to, 3 from, 4 and 15 number, 5 length, 6 and 16 count,
// 7 data, 8 index, 9 term, 10 membership, 12 file name, 14 group, 19 version, 20 the machine's
// index.
func AppendChunk(dst []byte, groupID uint64, c *Chunk) []byte {
	s, count := &c.Snapshot, flag(c.IsLast, lastChunkCount)
	dst = appendNumber(appendNumber(appendNumber(dst, 1, ShardID), 2, c.To), 3, c.From)
	dst = appendNumber(appendNumber(appendNumber(dst, 4, c.Number), 5, uint64(len(c.Data))), 6, count)
	dst = appendNumber(appendNumber(appendBytes(dst, 7, c.Data), 8, s.Index), 9, s.Term)
	dst = appendBytes(appendBytes(dst, 10, s.Members.encode()), 12, []byte(SnapshotFileName(s.Index)))
	dst = appendNumber(appendNumber(appendNumber(dst, 14, groupID), 15, c.Number), 16, count)
	return appendNumber(appendNumber(dst, 19, wireVersion), 20, s.MachineIndex)
}

// DecodeChunk is the inverse of AppendChunk. The chunk's Data aliases b.
func DecodeChunk(b []byte) (c Chunk, groupID uint64, err error) {
	var count, version uint64
	s := &c.Snapshot
	numbers := [...]*uint64{
		2: &c.To, 3: &c.From, 4: &c.Number, 6: &count, 8: &s.Index, 9: &s.Term, 14: &groupID, 19: &version, 20: &s.MachineIndex,
	}
	r := fieldReader{rest: b}
	for r.next() {
		switch {
		case r.number == 7:
			c.Data = r.bytes
		case r.number == 10:
			s.Members, err = decodeMembership(r.bytes)
			r.check(err)
		case int(r.number) < len(numbers) && numbers[r.number] != nil:
			*numbers[r.number] = r.value
		}
	}
	if r.malformed || version != wireVersion || s.Index == 0 || s.Term == 0 || s.MachineIndex > s.Index || len(s.Members.Voters) == 0 {
		return Chunk{}, 0, ErrMalformed
	}
	c.IsLast, s.HasFile = count == lastChunkCount, true
	return c, groupID, nil
}
