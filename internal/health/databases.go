package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// DatabaseFormat is the format of a line of INFO databases, with the fields of Database in order.
const DatabaseFormat = "database_%d:keys=%d,bytes=%d,protected_bytes=%d,maxmemory=%d,commands=%d,hits=%d,misses=%d,evicted_keys=%d," +
	"refused_writes=%d"

// sizeFields is the number of fields up to protected_bytes. Releases before 0.14.0 have no others.
const sizeFields = 4

// Database is a line of INFO databases.
type Database struct {
	Number                      uint32
	Keys, Bytes, ProtectedBytes int64
	LimitBytes                  int64 // 0 without a limit
	Commands, Hits, Misses      int64 // of the member's own clients
	Evictions                   int64 // every member counts all of them
	RefusedWrites               int64 // of the member's own clients
}

// ParseDatabases finds the databases in a reply to INFO.
func ParseDatabases(info string) (list []Database) {
	for line := range strings.Lines(info) {
		if !strings.HasPrefix(line, "database_") {
			continue
		}
		var d Database
		fields, _ := fmt.Sscanf(line, DatabaseFormat, &d.Number, &d.Keys, &d.Bytes, &d.ProtectedBytes, &d.LimitBytes, &d.Commands,
			&d.Hits, &d.Misses, &d.Evictions, &d.RefusedWrites)
		if fields >= sizeFields {
			list = append(list, d)
		}
	}
	return list
}

// Databases returns those of DatabaseLoads that have keys.
func (g *Group) Databases() []Database {
	return slices.DeleteFunc(g.DatabaseLoads(), func(d Database) bool { return d.Keys == 0 })
}

// DatabaseLoads returns the databases in order, with the sizes and limits that the most current
// member reports, and with the counts of all members that have answered.
func (g *Group) DatabaseLoads() []Database {
	var sizes []Database
	newest, byNumber := int64(-1), map[uint32]Database{}
	for _, m := range g.Members {
		if len(m.Databases) > 0 && m.AppliedIndex > newest {
			sizes, newest = m.Databases, m.AppliedIndex
		}
		for _, d := range m.Databases {
			sum := byNumber[d.Number]
			byNumber[d.Number] = Database{Number: d.Number, Commands: sum.Commands + d.Commands, Hits: sum.Hits + d.Hits,
				Misses: sum.Misses + d.Misses, Evictions: max(sum.Evictions, d.Evictions),
				RefusedWrites: sum.RefusedWrites + d.RefusedWrites}
		}
	}
	for _, size := range sizes {
		d := byNumber[size.Number]
		d.Keys, d.Bytes, d.ProtectedBytes, d.LimitBytes = size.Keys, size.Bytes, size.ProtectedBytes, size.LimitBytes
		byNumber[size.Number] = d
	}
	return slices.SortedFunc(maps.Values(byNumber), func(a, b Database) int { return cmp.Compare(a.Number, b.Number) })
}
