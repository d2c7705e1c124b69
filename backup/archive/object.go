// Package archive is continuous backup. The leader of a group uploads a base with the whole state
// on a schedule, and an increment with the changes every few seconds. A restore applies a base and
// the increments after it. docs/design/backup.md explains the design.
//
//	object.go             names and format of the objects, with encryption.go
//	catalog.go, plan.go   what can be restored from a list of objects, and what may be deleted
//	deletions.go          records of mass deletions
//	histories.go          the objects of a copy of the group
//	policy.go             what members must agree on
//	reader.go             listing, verifying and restoring, with shards.go
//	uploader.go           the node's part: also checkpoints.go, chain.go, stay_encrypted.go, status.go
//	verify.go             whether the newest state can be restored, with content.go and coverage.go
//
// # Goroutines
//
// Uploader.Start starts one, which uploads increments. That starts one more for a base or an
// audit, and one for a verification. Uploader.Wait waits for all three. Each upload has a goroutine
// for the store's I/O, which nothing waits for once the upload is cancelled, since a file system
// may hang. A restore has some that download ahead.
package archive

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
	"github.com/redoubt-db/redoubt/internal/objectstore"
	"github.com/redoubt-db/redoubt/sm"
)

// Each group has a folder that is named after its id:
//
//	0004601f6c1e04c2/base/20270108T120000.000Z-i1017-r42
//	0004601f6c1e04c2/changes/20270108T120005.000Z-i1130-r97_20270108T120000.000Z-i1017-r42
//
// A base is named after its Point. An increment is named after the points at which it ends and
// begins. So a listing says what can be restored, and is in the order of time.
//
// An object is objectMagic and a compressed stream. That has the header as one line of JSON, and
// then what sm.Checkpoint wrote.
const (
	baseFolder    = "base/"
	changesFolder = "changes/"
	timeLayout    = "20060102T150405.000Z"

	objectMagic    = "redoubt-archive 1\n"
	encryptedMagic = "redoubt-archive 2\n" // see encryption.go
	headerBytesMax = 64 << 20              // an increment after a long outage has an entry for each second
)

// Point is a state of a group. All members agree on it.
type Point struct {
	Time     int64  `json:"time"` // log time, in milliseconds since 1970
	Index    uint64 `json:"index"`
	Revision uint64 `json:"revision"`
}

func pointOf(c *sm.Checkpoint) Point { return Point{c.LogTimeMillis, c.AppliedIndex, c.Revision} }

func (p Point) compare(o Point) int {
	return cmp.Or(cmp.Compare(p.Time, o.Time), cmp.Compare(p.Index, o.Index), cmp.Compare(p.Revision, o.Revision))
}

func (p Point) second() int64 { return p.Time / 1000 }

func (p Point) String() string {
	return fmt.Sprintf("%s (revision %d)", formatSecond(p.second()), p.Revision)
}

func formatSecond(second int64) string { return time.Unix(second, 0).UTC().Format(time.RFC3339) }

// timeName returns how the names of points at a time begin.
func timeName(millis int64) string { return time.UnixMilli(millis).UTC().Format(timeLayout) }

func (p Point) name() string { return fmt.Sprintf("%s-i%d-r%d", timeName(p.Time), p.Index, p.Revision) }

func parsePoint(name string) (p Point, ok bool) {
	stamp, numbers, _ := strings.Cut(name, "-i")
	index, revision, _ := strings.Cut(numbers, "-r")
	t, _ := time.Parse(timeLayout, stamp)
	p.Time = t.UnixMilli()
	p.Index, _ = strconv.ParseUint(index, 10, 64)
	p.Revision, _ = strconv.ParseUint(revision, 10, 63)
	return p, p.name() == name // false after any error
}

// backupObject is a base, an increment, or a list of flushes.
type backupObject struct {
	isBase, isFlushList      bool
	from, to                 Point // only an increment has from
	sizeBytes, modifiedNanos int64
}

// name returns the object's name within its group's folder.
func (o *backupObject) name() string {
	if o.isBase {
		return baseFolder + o.to.name()
	}
	if o.isFlushList {
		return deletionsFolder + Deletion{At: o.to}.name()
	}
	return changesFolder + o.to.name() + "_" + o.from.name()
}

// parseObject reports false for files that are not ours.
func parseObject(folder string, e objectstore.Entry) (o backupObject, ok bool) {
	o = backupObject{isBase: folder == baseFolder, sizeBytes: e.SizeBytes, modifiedNanos: e.ModifiedAt.UnixNano()}
	if o.isBase {
		o.to, ok = parsePoint(e.Name)
		return o, ok
	}
	to, from, _ := strings.Cut(e.Name, "_")
	if o.to, ok = parsePoint(to); ok {
		o.from, ok = parsePoint(from)
	}
	return o, ok && o.from.compare(o.to) < 0
}

// objectHeader describes an object. It repeats the name, so that a renamed object is noticed.
type objectHeader struct {
	Group uint64 `json:"group"`
	From  Point  `json:"from,omitzero"`
	To    Point  `json:"to"`

	Writer     string `json:"writer,omitzero"`     // the host that has uploaded it
	Recipients string `json:"recipients,omitzero"` // see recipientsDigest; empty if the body is not encrypted

	CompactedRev uint64 `json:"compacted"`     // at To
	KeyCount     *int64 `json:"keys,omitzero"` // at about To; nil if it is not known

	Seconds []sm.LastRevisionOfSecond `json:"seconds,omitzero"` // of an increment's revisions
	// RevisionSecond is when To.Revision was made. If a group has another time for it, the group
	// has lost that revision and made it again, for example after its disks were rolled back.
	RevisionSecond int64 `json:"revision-second"`

	Shard        uint64 `json:"shard,omitzero"`
	Slots        string `json:"slots,omitzero"`
	SlotsHash    uint64 `json:"slots-hash,omitzero"`    // see slotsHash
	SlotsChanged bool   `json:"slots-changed,omitzero"` // the hash differs from that at From
}

// writeObject encrypts the body if there are recipients, and sets h.Recipients.
func writeObject(w io.Writer, h *objectHeader, recipients string, level compress.Level, body func(io.Writer) error) error {
	magic, outerLevel := objectMagic, level
	h.Recipients = recipientsDigest(recipients)
	if h.Recipients != "" {
		magic, outerLevel = encryptedMagic, compress.Fast
	}
	if _, err := io.WriteString(w, magic); err != nil {
		return err
	}
	return writeCompressed(w, outerLevel, func(out io.Writer) error {
		if err := json.NewEncoder(out).Encode(h); err != nil {
			return err
		}
		if h.Recipients != "" {
			return writeEncrypted(out, recipients, level, body)
		}
		return body(out)
	})
}

func writeCompressed(w io.Writer, level compress.Level, body func(io.Writer) error) error {
	out, err := compress.NewWriter(w, level)
	if err != nil {
		return err
	}
	if err := body(out); err != nil {
		return err
	}
	return out.Close()
}

// errDamaged means that an object is not what was uploaded under its name.
var errDamaged = errors.New("the object is damaged")

func isDamage(err error) bool {
	return errors.Is(err, errDamaged) || errors.Is(err, compress.ErrDamaged)
}

// readObject reads the header of an object, and returns the rest. Both are verified only when body
// has returned io.EOF.
func readObject(r io.Reader, group uint64, o *backupObject) (h objectHeader, body io.Reader, err error) {
	// Unlike io.ReadFull, this tells a short object from a broken connection.
	magic, err := io.ReadAll(io.LimitReader(r, int64(len(objectMagic))))
	if err != nil {
		return h, nil, err
	}
	if v := len(objectMagic) - 2; len(magic) > v && string(magic[:v]) == objectMagic[:v] && magic[v] > encryptedMagic[v] {
		return h, nil, sm.ErrNewer
	}
	if string(magic) != objectMagic && string(magic) != encryptedMagic {
		return h, nil, fmt.Errorf("%w: it does not begin with %q", errDamaged, objectMagic)
	}
	decompressed, err := compress.NewReader(r)
	if err != nil {
		return h, nil, err
	}
	in := bufio.NewReader(decompressed)
	var line []byte
	for err = bufio.ErrBufferFull; err == bufio.ErrBufferFull && len(line) <= headerBytesMax; {
		var piece []byte
		piece, err = in.ReadSlice('\n')
		line = append(line, piece...)
	}
	switch {
	case err != nil && err != io.EOF && err != bufio.ErrBufferFull:
		return h, nil, err
	case err != nil || json.Unmarshal(line, &h) != nil:
		return h, nil, fmt.Errorf("%w: it has no header", errDamaged)
	case (h.Recipients != "") != (string(magic) == encryptedMagic):
		return h, nil, fmt.Errorf("%w: its header does not match its format", errDamaged)
	case h.Group != group || h.From != o.from || h.To != o.to:
		return h, nil, fmt.Errorf("%w: its content belongs to another name", errDamaged)
	}
	return h, in, nil
}

// groupStore is the folder of one group.
type groupStore struct {
	store   objectstore.Store
	groupID uint64
}

func (g groupStore) path(name string) string { return fmt.Sprintf("%016x/%s", g.groupID, name) }

// list returns the objects of a folder from a time on, oldest first.
func (g groupStore) list(ctx context.Context, folder string, since int64) (list []backupObject, err error) {
	after := ""
	if since > 0 {
		after = timeName(since)
	}
	entries, err := g.store.List(ctx, g.path(folder), after)
	for _, e := range entries {
		if o, ok := parseObject(folder, e); ok {
			list = append(list, o)
		}
	}
	sortObjects(list)
	return list, err
}

// catalog lists all objects. Bases come first: the increment that ends at a base is stored before
// the base, so a base that is added meanwhile does not look like the end of a gap.
func (g groupStore) catalog(ctx context.Context) (*restoreCatalog, error) {
	return g.catalogSince(ctx, 0)
}

// catalogSince is catalog for the objects that end at a time or later.
func (g groupStore) catalogSince(ctx context.Context, since int64) (*restoreCatalog, error) {
	bases, err := g.list(ctx, baseFolder, since)
	if err != nil {
		return nil, err
	}
	changes, err := g.list(ctx, changesFolder, since)
	if err != nil {
		return nil, err
	}
	return newCatalog(append(bases, changes...)), nil
}

// header downloads only the beginning of an object.
func (g groupStore) header(ctx context.Context, o *backupObject) (objectHeader, error) {
	r, err := g.store.Get(ctx, g.path(o.name()), 0)
	if err != nil {
		return objectHeader{}, err
	}
	defer r.Close()
	h, _, err := readObject(r, g.groupID, o)
	return h, err
}
