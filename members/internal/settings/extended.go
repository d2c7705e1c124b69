package settings

import (
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/conf"
)

// An older program does not start if the log gives one of its directives a value that it does not
// know. But it ignores unknown names. So a directive that has gained values is logged as two pairs:
//
//	maxmemory-policy             allkeys-lru
//	extended/maxmemory-policy    allkeys-lru allkeys-adaptive
//
// The second pair counts only while it begins with the value of the first, which an older member
// may change alone.
//
// Waiting for a semantics version would not do: a new group logs its directives before it has one,
// and the first shard passes its directives to shards that are upgraded later.

// ExtendedPrefix begins the name of the second pair.
const ExtendedPrefix = "extended/"

// encodeDirectives returns the pairs that stand for directives with canonical values in the log.
func encodeDirectives(view *conf.View, pairs [][2]string) (logged [][2]string) {
	for _, p := range pairs {
		fallback, extended := view.Fallback(p[0], p[1])
		if logged = append(logged, [2]string{p[0], fallback}); extended {
			logged = append(logged, [2]string{ExtendedPrefix + p[0], fallback + " " + p[1]})
		}
	}
	return logged
}

// decodeDirectives is the inverse of encodeDirectives.
func decodeDirectives(logged [][2]string) [][2]string {
	pairs := slices.DeleteFunc(slices.Clone(logged), func(p [2]string) bool { return strings.HasPrefix(p[0], ExtendedPrefix) })
	for _, p := range logged {
		if name, extended := strings.CutPrefix(p[0], ExtendedPrefix); extended {
			fallback, value, _ := strings.Cut(p[1], " ")
			if i := slices.Index(pairs, [2]string{name, fallback}); i >= 0 {
				pairs[i][1] = value
			}
		}
	}
	return pairs
}
