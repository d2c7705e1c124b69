package slot

// ClusterCursor is the highest bit of the cursors with which SCAN goes through all shards. It is
// the highest one that a double holds exactly, as clients in JavaScript and Lua need.
const ClusterCursor = 1 << 52

// IsClusterCursor reports whether a cursor is of that kind.
func IsClusterCursor(cursor uint64) bool { return cursor/ClusterCursor == 1 }
