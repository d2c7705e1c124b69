package mvcc

import "context"

// Reclaim frees the disk space of deleted and compacted data. It flushes, and merges tables until
// none contains deleted rows. On its own Pebble does that only after many more writes, and decides
// by the number of deletions rather than by the space that they free. Reclaim may read and write
// the whole store, which may temporarily double its size on disk. So it is meant for a store that
// has to shrink and has that much free space. It may run concurrently with everything except Close,
// and gives up when ctx is done.
func (s *Store) Reclaim(ctx context.Context) error {
	return s.db.Compact(ctx, []byte{0}, []byte{0xff}, true)
}
