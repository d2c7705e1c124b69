package keyspace

import "strings"

// IsSettingsRow reports whether a meta row has directives, users, function libraries or the
// definition of a search index. Those make sense without any key.
func IsSettingsRow(name string) bool {
	if kind, _, hasName := strings.Cut(name, ":"); hasName {
		prefix := name[:len(kind)+1]
		return prefix == userRow || prefix == restrictionsRow || prefix == libraryRow || prefix == searchRow
	}
	return name == configRow || name == usersRow
}
