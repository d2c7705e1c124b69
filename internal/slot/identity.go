package slot

import "slices"

// GroupIdentity says which Raft group is a shard. A shard's id never changes, but a restore gives
// it a new group. The zero value means that no replacement is recorded, and matches every group.
type GroupIdentity struct {
	Group      uint64 `json:"group,omitzero"`
	Generation uint64 `json:"generation,omitzero"` // increases with each replacement, so the higher one is newer
}

// Excludes reports whether a group that presents itself as other is not the shard.
func (i GroupIdentity) Excludes(other GroupIdentity) bool {
	return i.Generation > 0 && i.Group != other.Group && other.Generation <= i.Generation
}

// IdentityOf returns what the table records about a shard's group.
func (t *Table) IdentityOf(shard uint64) GroupIdentity {
	if s := t.Shard(shard); s != nil {
		return s.GroupIdentity
	}
	return GroupIdentity{}
}

// OwnIdentity returns how the group that holds this table presents itself to other shards.
func (t *Table) OwnIdentity(group uint64) GroupIdentity {
	if recorded := t.IdentityOf(t.Self); recorded.Group == group {
		return recorded
	}
	return GroupIdentity{Group: group}
}

// locate applies SetAddresses. Each generation goes to one group only, so of two groups that rejoin
// at the same time at most one succeeds.
func (s *Shard) locate(c *Change) error {
	if c.Generation > 0 {
		if s.Excludes(c.GroupIdentity) || c.Generation < s.Generation {
			return ErrOutdated
		}
		s.GroupIdentity = c.GroupIdentity
	}
	s.Addresses = c.Addresses
	return nil
}

// mergeIdentities adopts the replacements that another table records, with the addresses of the new
// groups.
func (t *Table) mergeIdentities(other *Table) {
	for _, s := range other.Shards {
		if known := t.newerIn(&s); known != nil {
			known.GroupIdentity, known.Addresses = s.GroupIdentity, s.Addresses
		}
	}
}

// newerIn returns this table's entry of a shard if s has a later generation, or else nil.
func (t *Table) newerIn(s *Shard) *Shard {
	if s.Generation == 0 {
		return nil
	}
	if known := t.Shard(s.ID); known != nil && known.Generation < s.Generation {
		return known
	}
	return nil
}

// WithoutIdentities returns the table as release 0.3.0 reads it.
func (t *Table) WithoutIdentities() *Table {
	if t == nil {
		return nil
	}
	plain := *t
	plain.Shards = slices.Clone(t.Shards)
	for i := range plain.Shards {
		plain.Shards[i].GroupIdentity = GroupIdentity{}
	}
	return &plain
}
