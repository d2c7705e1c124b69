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
	textMax         = math.MaxUint32 / 2 // bytes of a block's Text: the offsets in Change have 32 bits
)

// EndOf returns the position after the last change of a main revision.
func EndOf(main uint64) mvcc.Revision { return mvcc.Revision{Main: main, Sub: math.MaxUint32} }

// read reads the next changes after a revision from the store. At the end of the feed it returns a
// block without changes.
func (l *Feed) read(r *keyspace.ChangeReader, after mvcc.Revision) (*Block, error) {
	b := &Block{After: after, HasOldValues: r.WithOld}
	r.AppendScore = resp.FormatDouble
	textLimit := int64(textMax)
	if limit := l.ReplyMax(); limit > 0 {
		textLimit = min(textLimit, limit)
	}
	err := l.WithSpace(func(space *keyspace.Space) (err error) {
		b.To, err = r.Read(space, after, blockChangesMax, blockBytesMax, func(c *keyspace.Change) error {
			addChange(b, c)
			if int64(len(b.Text)) > textLimit {
				return command.ReplyTooLong
			}
			return nil
		})
		return err
	})
	return b, err
}

// addChange adds a change to a block. It encodes the fields as they are sent to clients.
func addChange(b *Block, c *keyspace.Change) {
	w := Change{Rev: c.Rev, Database: c.Database, OtherDatabase: c.SwappedWith, Swap: c.IsSwap(), WholeDatabase: c.Key == nil,
		AllDatabases: c.AffectsAllDatabases(), Head: uint32(len(b.Text)), HeadFields: 2}
	b.Text = appendField(b.Text, "op", []byte(c.Op))
	b.Text = appendField(b.Text, "db", strconv.AppendUint(nil, uint64(c.Database), 10))
	if !w.WholeDatabase {
		w.HeadFields++
		b.Text = appendField(b.Text, "key", c.Key)
		w.KeyEnd = uint32(len(b.Text) - len("\r\n"))
		w.KeyAt = w.KeyEnd - uint32(len(c.Key))
	}
	w.Body, w.BodyFields = uint32(len(b.Text)), uint32(len(c.Fields))
	for _, f := range c.Fields {
		b.Text = appendField(b.Text, f.Name, f.Value)
	}
	if w.Old = uint32(len(b.Text)); c.Old != nil {
		w.OldFields = 1
		b.Text = appendField(b.Text, "old", c.Old)
	}
	w.End = uint32(len(b.Text))
	b.List = append(b.List, w)
}

func appendField(dst []byte, name string, value []byte) []byte {
	return resp.AppendBulk(resp.AppendBulk(dst, []byte(name)), value)
}

// appendChange appends a change as a stream entry: the id, and the fields that the options of the
// name select.
func appendChange(dst []byte, n *Name, b *Block, c *Change) []byte {
	fields, end := c.HeadFields+c.BodyFields, c.Old
	if n.Keys {
		fields, end = c.HeadFields, c.Body
		if c.WholeDatabase {
			fields, end = c.HeadFields+c.BodyFields, c.Old // the body names the other database of a swap, or slots
		}
	}
	if n.Prev {
		fields += c.OldFields
	}
	dst = appendEntryHead(dst, c.Rev, int(fields))
	dst = append(dst, b.Text[c.Head:end]...)
	if n.Prev {
		dst = append(dst, b.Text[c.Old:c.End]...)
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
