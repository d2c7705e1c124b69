package settings

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/conf"
)

// uniformDirectives are lines of a node that have their full effect only if all members have them.
func uniformDirectives() [][2]string {
	return [][2]string{{"durability", "replicated"}, {"read-consistency", "lease"}}
}

// Uniform returns this node's values of uniformDirectives.
func (s *Settings) Uniform() [][2]string {
	pairs := uniformDirectives()
	for i := range pairs {
		pairs[i][1] = s.o.Conf.String(pairs[i][0])
	}
	return pairs
}

// Warnings names the removed lines whose values the group keeps.
func (s *Settings) Warnings() (list []string) {
	view := s.o.Conf.View()
	for _, name := range slices.Sorted(maps.Keys(s.history.last)) {
		if d, ok := view.Lookup(name); ok && s.keepsRemovedLine(view, d.Name) {
			list = append(list, fmt.Sprintf("%s was removed from this node's configuration, but the group keeps %q. To go back to the "+
				"default, add the line with %q and restart", name, view.Canonical(d.Name), d.Default))
		}
	}
	return list
}

// PeerWarnings compares this node's Uniform with that of another member.
func (s *Settings) PeerWarnings(address string, uniform [][2]string) (list []string) {
	for _, p := range uniform {
		for _, line := range uniformDirectives() {
			if p[0] == line[0] && p[1] != line[1] && s.o.Conf.String(line[0]) == line[1] {
				list = append(list, fmt.Sprintf("%s %s may have no effect, because %s has %q. Set it on all members",
					line[0], line[1], address, p[1]))
			}
		}
	}
	return list
}

func (s *Settings) keepsRemovedLine(view *conf.View, name string) bool {
	_, isWritten := s.o.Conf.Written()[name]
	return !isWritten && s.history.isRemoved(name, view.Canonical(name)) && !view.IsDefault(name)
}
