package mvcc

import (
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/google/btree"
)

// WritesMeta reports whether the open batch changes an m row that matches.
func (b *Batch) WritesMeta(matches func(name string) bool) bool {
	return slices.ContainsFunc(b.metaRows, func(m metaRow) bool { return matches(m.name) })
}

// ReadMetas returns the committed m rows that match, also those that Meta does not return.
func (s *Store) ReadMetas(matches func(name string) bool) (map[string][]byte, error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte("m"), UpperBound: []byte("n")})
	if err != nil {
		return nil, err
	}
	meta := map[string][]byte{}
	for ok := it.First(); ok; ok = it.Next() {
		if name := string(it.Key()[1:]); matches(name) {
			meta[name] = slices.Clone(it.Value())
		}
	}
	return meta, it.Close()
}

// WriteKeyless writes the snapshot of a store that has only some m rows, a revision, and this
// store's hash seed. No entry is applied to it.
func (s *Store) WriteKeyless(w io.Writer, revision uint64, meta map[string][]byte) error {
	all := map[string][]byte{
		metaFormat: binary.AppendUvarint(nil, diskFormat),
		metaSeed:   binary.BigEndian.AppendUint64(nil, s.keyHashSeed),
		metaState:  storeStateRow{revision: revision, compactedRev: revision}.append(nil),
	}
	maps.Copy(all, meta)
	rows := &memoryRows{tree: btree.NewG(rowTreeDegree, rowLess)}
	for name, value := range all {
		r := rowWithKey([]byte("m" + name))
		r.data += string(value)
		rows.set(r)
	}
	sn := &Snapshot{pebbleSnapshot: rows.newView(), o: &Options{}}
	defer sn.Close()
	return sn.WriteTo(w, nil)
}
