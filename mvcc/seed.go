package mvcc

// Seed returns the key of the hash of names, which is the same on all replicas: see
// Options.KeyHashSeed.
func (s *Store) Seed() uint64 { return s.keyHashSeed }
