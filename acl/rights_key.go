package acl

// Knows reports whether the user may learn that a key exists: some rule allows reading or writing
// it.
func (r *Rights) Knows(key []byte) bool {
	for i := range r.selectors {
		if s := &r.selectors[i]; s.allowsAllKeys || s.allowsKey(key, 0) {
			return true
		}
	}
	return false
}
