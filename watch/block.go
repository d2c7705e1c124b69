package watch

import (
	"math"
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Limits of one read from the change feed. A revision is never split across reads, so a read can
// exceed blockChangesMax and blockBytesMax.
const (
	blockChangesMax = 1000
	blockBytesMax   = 256 << 10
	textMax         = math.MaxUint32 / 2 // bytes of a block's EncodedFields: the offsets in Change have 32 bits
)

// EndOf returns the position after the last change of a main revision.
func EndOf(main uint64) mvcc.Revision { return mvcc.Revision{Main: main, Sub: math.MaxUint32} }

// read reads the next changes after a revision from the store. At the end of the feed it returns a
// block without changes.
func (f *Feed) read(r *keyspace.ChangeReader, after mvcc.Revision) (*ChangeBlock, error) {
	b := &ChangeBlock{StartsAfterRev: after, HasOldValues: r.WithOldValues}
	r.AppendScore = f.AppendScore
	textLimit := int64(textMax)
	if limit := f.ReplyBytesMax(); limit > 0 {
		textLimit = min(textLimit, limit)
	}
	err := f.WithSpace(func(space *keyspace.Space) (err error) {
		b.LastMainRev, err = r.Read(space, after, blockChangesMax, blockBytesMax, func(c *keyspace.FeedEntry) error {
			addChange(b, c)
			if int64(len(b.EncodedFields)) > textLimit {
				return command.ReplyTooLong
			}
			return nil
		})
		return err
	})
	return b, err
}

// addChange adds a change to a block. It encodes the fields as they are sent to clients.
func addChange(b *ChangeBlock, c *keyspace.FeedEntry) {
	w := Change{Rev: c.Rev, Database: c.Database, OtherDatabase: c.SwappedWithDB, IsDBSwap: c.IsSwap(), WholeDatabase: c.Key == nil,
		AllDatabases: c.AffectsAllDatabases(), HeadOffset: uint32(len(b.EncodedFields)), HeadFieldCount: 2}
	b.EncodedFields = appendField(b.EncodedFields, "op", []byte(c.OpName))
	b.EncodedFields = appendField(b.EncodedFields, "db", strconv.AppendUint(nil, uint64(c.Database), 10))
	if !w.WholeDatabase {
		w.HeadFieldCount++
		b.EncodedFields = appendField(b.EncodedFields, "key", c.Key)
		w.KeyEndOffset = uint32(len(b.EncodedFields) - len("\r\n"))
		w.KeyOffset = w.KeyEndOffset - uint32(len(c.Key))
	}
	w.BodyOffset, w.BodyFieldCount = uint32(len(b.EncodedFields)), uint32(len(c.Fields))
	for _, f := range c.Fields {
		b.EncodedFields = appendField(b.EncodedFields, f.Name, f.Value)
	}
	w.OldValueOffset = uint32(len(b.EncodedFields))
	if c.OldValue != nil {
		w.OldValueFieldCount = 1
		b.EncodedFields = appendField(b.EncodedFields, "old", c.OldValue)
	}
	w.EndOffset = uint32(len(b.EncodedFields))
	b.Changes = append(b.Changes, w)
}

func appendField(dst []byte, name string, value []byte) []byte {
	return resp.AppendBulk(resp.AppendBulk(dst, []byte(name)), value)
}

// appendChange appends a change as a stream entry: the id, and the fields that the options of the
// name select.
func appendChange(dst []byte, n *FeedKey, b *ChangeBlock, c *Change) []byte {
	fields, end := c.HeadFieldCount+c.BodyFieldCount, c.OldValueOffset
	if n.KeysOnly {
		fields, end = c.HeadFieldCount, c.BodyOffset
		if c.WholeDatabase {
			fields, end = c.HeadFieldCount+c.BodyFieldCount, c.OldValueOffset // the body names the other database of a swap, or slots
		}
	}
	if n.WithOldValues {
		fields += c.OldValueFieldCount
	}
	dst = appendEntryHead(dst, c.Rev, int(fields))
	dst = append(dst, b.EncodedFields[c.HeadOffset:end]...)
	if n.WithOldValues {
		dst = append(dst, b.EncodedFields[c.OldValueOffset:c.EndOffset]...)
	}
	return dst
}

func appendEntryHead(dst []byte, id mvcc.Revision, fields int) []byte {
	var buf [32]byte
	dst = resp.AppendHeader(dst, '*', 2)
	name := strconv.AppendUint(buf[:0], id.Main, 10)
	name = strconv.AppendUint(append(name, '-'), uint64(id.Sub), 10)
	return resp.AppendHeader(resp.AppendBulk(dst, name), '*', 2*fields)
}

// appendProgress appends a progress entry. It tells the client that the feed was read up to id, and
// that the client has all matching changes up to there.
func appendProgress(dst []byte, id mvcc.Revision) []byte {
	return appendField(appendEntryHead(dst, id, 1), "op", []byte("progress"))
}
