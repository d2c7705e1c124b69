package mvcc

import (
	"bufio"
	"encoding/binary"
	"io"
	"maps"
	"slices"
)

// WritesMeta reports whether the open batch changes an m row that matches.
func (b *Batch) WritesMeta(matches func(name string) bool) bool {
	return slices.ContainsFunc(b.metaRows, func(m metaRow) bool { return matches(m.name) })
}

// ReadMetas returns the committed m rows that match, also those that Meta does not return.
func (s *Store) ReadMetas(matches func(name string) bool) (map[string][]byte, error) {
	meta := map[string][]byte{}
	err := s.eachUnversioned("m", "n", func(key, value []byte) error {
		if name := string(key[1:]); matches(name) {
			meta[name] = slices.Clone(value)
		}
		return nil
	})
	return meta, err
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
	return writeSnapshot(w, nil, func(out *bufio.Writer) error {
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if err := writeRow(out, []byte("m"+name), all[name]); err != nil {
				return err
			}
		}
		return nil
	})
}
