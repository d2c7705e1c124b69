package health

import (
	"fmt"
	"strings"
)

// Database is a line of INFO databases.
type Database struct {
	Number                      uint32
	Keys, Bytes, ProtectedBytes int64
}

// ParseDatabases finds the databases in a reply to INFO.
func ParseDatabases(info string) (list []Database) {
	for line := range strings.Lines(info) {
		if !strings.HasPrefix(line, "database_") {
			continue
		}
		var d Database
		_, err := fmt.Sscanf(line, "database_%d:keys=%d,bytes=%d,protected_bytes=%d", &d.Number, &d.Keys, &d.Bytes, &d.ProtectedBytes)
		if err == nil {
			list = append(list, d)
		}
	}
	return list
}

// Databases returns the databases that have keys, as the most current member that has answered
// reports them.
func (g *Group) Databases() (list []Database) {
	newest := int64(-1)
	for _, m := range g.Members {
		if len(m.Databases) > 0 && m.AppliedIndex > newest {
			list, newest = m.Databases, m.AppliedIndex
		}
	}
	return list
}
