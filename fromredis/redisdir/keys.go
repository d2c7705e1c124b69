package redisdir

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/rdb"
)

// pieceBytes is how much of a collection goes into one command, because the size of a request in
// the log is limited.
const pieceBytes = 1 << 20

// pieceArgsMax keeps such a command well below large-request-changes. A background request works on
// a copy of its collection, so the time would grow with the square of the size.
const pieceArgsMax = 4000

// wholeStreamMax is the size up to which a stream is sent as one command. It is larger than
// pieceBytes, because XADD adds only one entry.
const wholeStreamMax = 16 << 20

// RDB files list their keys in hash table order. Storing keys in that order costs twice as much as
// in name order, because each one touches a different part of memory. So keys are sorted in large
// batches.
const (
	sortedKeys  = 1 << 16
	sortedBytes = 32 << 20
)

// bufferKey collects keys, and emits them when the batch is full.
func (r *sourceReader) bufferKey(k rdb.Key) error {
	r.bufferedKeys = append(r.bufferedKeys, k)
	r.bufferedKeyBytes += len(k.Name) + len(k.Value.String) + sizeOf(k.Value)
	if len(r.bufferedKeys) < sortedKeys && r.bufferedKeyBytes < sortedBytes {
		return nil
	}
	return r.flushSorted()
}

// flushSorted emits the collected keys in name order.
func (r *sourceReader) flushSorted() error {
	slices.SortFunc(r.bufferedKeys, func(a, b rdb.Key) int { return cmp.Or(cmp.Compare(a.DB, b.DB), bytes.Compare(a.Name, b.Name)) })
	for _, k := range r.bufferedKeys {
		if err := r.emitKey(k); err != nil {
			return err
		}
	}
	clear(r.bufferedKeys)
	r.bufferedKeys, r.bufferedKeyBytes = r.bufferedKeys[:0], 0
	return nil
}

// EmitKey passes the commands that create a key to emit.
func EmitKey(k rdb.Key, emit func(Command) error) error {
	r := sourceReader{emitCommand: emit}
	return r.emitKey(k)
}

// emitKey emits the commands that create a key.
func (r *sourceReader) emitKey(k rdb.Key) error {
	v := k.Value
	switch v.Type {
	case rdb.String:
		args := [][]byte{[]byte("SET"), k.Name, v.String}
		if k.Deadline != 0 {
			args = append(args, []byte("PXAT"), decimal(k.Deadline))
		}
		return r.emitCommand(Command{k.DB, args})
	case rdb.JSON, rdb.Bloom:
		return r.emitRestore(k)
	case rdb.Stream:
		if sizeOf(v) > wholeStreamMax {
			return r.emitStreamEntries(k)
		}
		return r.emitRestore(k)
	}
	if sizeOf(v) <= pieceBytes {
		return r.emitRestore(k)
	}
	return r.emitInPieces(k)
}

// emitRestore creates a key with RESTORE. This preserves its encoding, and data that no other
// command sets, such as the consumer groups of a stream.
func (r *sourceReader) emitRestore(k rdb.Key) error {
	return r.emitCommand(Command{k.DB, [][]byte{
		[]byte("RESTORE"), k.Name, decimal(k.Deadline), rdb.AppendPlainDump(nil, k.Value), []byte("REPLACE"), []byte("ABSTTL"),
	}})
}

// emitStreamEntries creates a large stream: RESTORE sets everything but the entries, which are then
// added one by one.
func (r *sourceReader) emitStreamEntries(k rdb.Key) error {
	s, bare := k.Value.Stream, *k.Value.Stream
	bare.Entries = nil
	bare.First = rdb.StreamID{}
	bare.Last = rdb.StreamID{}
	bare.Added = 0
	if err := r.emitRestore(rdb.Key{DB: k.DB, Name: k.Name, Value: &rdb.Value{Type: rdb.Stream, Stream: &bare}}); err != nil {
		return err
	}
	text := func(id rdb.StreamID) []byte { return fmt.Appendf(nil, "%d-%d", id.Millis, id.Seq) }
	for _, e := range s.Entries {
		if err := r.emitCommand(Command{k.DB, append([][]byte{[]byte("XADD"), k.Name, text(e.ID)}, e.Pairs...)}); err != nil {
			return err
		}
	}
	added := decimal(max(int64(s.Added), int64(len(s.Entries))))
	if err := r.emitCommand(Command{k.DB, [][]byte{[]byte("XSETID"), k.Name, text(s.Last), []byte("ENTRIESADDED"), added}}); err != nil {
		return err
	}
	return r.emitDeadline(k)
}

// emitInPieces creates a large collection with several commands.
func (r *sourceReader) emitInPieces(k rdb.Key) error {
	v := k.Value
	p := commandBuilder{reader: r, key: k}
	err := r.emitCommand(Command{k.DB, [][]byte{[]byte("DEL"), k.Name}}) // otherwise the pieces would be added to an existing key
	if err != nil {
		return err
	}
	switch v.Type {
	case rdb.List:
		p.commandName = "RPUSH"
		for _, item := range v.List {
			if err = p.add(item); err != nil {
				return err
			}
		}
	case rdb.Set:
		p.commandName = "SADD"
		for _, member := range v.Set {
			if err = p.add(member); err != nil {
				return err
			}
		}
	case rdb.Hash:
		p.commandName = "HSET"
		for _, f := range v.Hash {
			if err = p.add(f.Name, f.Value); err != nil {
				return err
			}
		}
	case rdb.VectorSet:
		if err = r.emitVectors(k); err != nil {
			return err
		}
	case rdb.ZSet:
		p.commandName = "ZADD"
		for _, m := range v.ZSet {
			if err = p.add(strconv.AppendFloat(nil, m.Score, 'g', 17, 64), m.Name); err != nil {
				return err
			}
		}
	}
	if err = p.flush(); err != nil {
		return err
	}
	for _, f := range v.Hash {
		if f.Deadline == 0 {
			continue
		}
		if err := r.emitCommand(Command{k.DB, [][]byte{[]byte("HPEXPIREAT"), k.Name, decimal(f.Deadline), []byte("FIELDS"), []byte("1"),
			f.Name}}); err != nil {
			return err
		}
	}
	return r.emitDeadline(k)
}

// pieceVectorsMax is the most members that VLOADCHUNK takes.
const pieceVectorsMax = 2000

// emitVectors adds the members of a vector set, as dumps of about pieceBytes each.
func (r *sourceReader) emitVectors(k rdb.Key) error {
	piece := *k.Value.VectorSet
	for rest := piece.Members; len(rest) > 0; rest = rest[len(piece.Members):] {
		n := 0
		for size := 0; n < min(len(rest), pieceVectorsMax) && size < pieceBytes; n++ {
			size += sizeOfVector(&rest[n])
		}
		piece.Members = rest[:n]
		dump := rdb.AppendPlainDump(nil, &rdb.Value{Type: rdb.VectorSet, VectorSet: &piece})
		if err := r.emitCommand(Command{k.DB, [][]byte{[]byte("VLOADCHUNK"), k.Name, dump}}); err != nil {
			return err
		}
	}
	return nil
}

func (r *sourceReader) emitDeadline(k rdb.Key) error {
	if k.Deadline == 0 {
		return nil
	}
	return r.emitCommand(Command{k.DB, [][]byte{[]byte("PEXPIREAT"), k.Name, decimal(k.Deadline)}})
}

// commandBuilder gathers the elements of one command.
type commandBuilder struct {
	reader      *sourceReader
	key         rdb.Key
	commandName string
	args        [][]byte
	argsBytes   int
}

func (b *commandBuilder) add(element ...[]byte) error {
	if len(b.args) == 0 {
		b.args = append(b.args, []byte(b.commandName), b.key.Name)
	}
	b.args = append(b.args, element...)
	for _, e := range element {
		b.argsBytes += len(e) + 8
	}
	if b.argsBytes < pieceBytes && len(b.args) < pieceArgsMax {
		return nil
	}
	return b.flush()
}

func (b *commandBuilder) flush() error {
	if len(b.args) == 0 {
		return nil
	}
	c := Command{b.key.DB, b.args}
	b.args, b.argsBytes = nil, 0
	return b.reader.emitCommand(c)
}

// sizeOf returns the approximate size of a collection in bytes.
func sizeOf(v *rdb.Value) (n int) {
	for _, b := range v.List {
		n += len(b) + 8
	}
	for _, b := range v.Set {
		n += len(b) + 8
	}
	for _, f := range v.Hash {
		n += len(f.Name) + len(f.Value) + 16
	}
	for _, m := range v.ZSet {
		n += len(m.Name) + 16
	}
	if v.Bloom != nil {
		for i := range v.Bloom.Layers {
			n += len(v.Bloom.Layers[i].Bits)
		}
	}
	if v.VectorSet != nil {
		for i := range v.VectorSet.Members {
			n += sizeOfVector(&v.VectorSet.Members[i])
		}
	}
	if v.Stream != nil {
		n += sizeOfStream(v.Stream)
	}
	return n
}

func sizeOfVector(m *rdb.VectorMember) int {
	return len(m.Name) + len(m.Components) + len(m.Attributes) + 32
}

func sizeOfStream(s *rdb.StreamValue) (n int) {
	const overhead = 40 // per item, in addition to its strings
	for _, e := range s.Entries {
		n += overhead + int(Size(e.Pairs))
	}
	if s.Once != nil {
		for _, p := range s.Once.Producers {
			n += overhead + len(p.Name)
			for _, sent := range p.Sent {
				n += overhead + len(sent.Name)
			}
		}
	}
	for _, g := range s.Groups {
		n += overhead*(1+len(g.Pending)) + len(g.Name)
		for _, c := range g.Consumers {
			n += overhead + len(c.Name)
		}
	}
	return n
}

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }
