package conf

import (
	"slices"
	"strings"
)

// modulePrefixes begin the directives of the modules that Redis and Valkey bundle. Each of their
// releases adds some, and no directive of this server begins like them.
func modulePrefixes() []string { return strings.Fields("search- ts- bf- cf- search. json. bf.") }

const whyModule = "The built-in search, JSON and Bloom filters have no such setting, and the other modules are absent."

func isModuleDirective(name string) bool {
	return slices.ContainsFunc(modulePrefixes(), func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
