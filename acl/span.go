package acl

import "strings"

// allowsUse reports whether the key that an argument names may be used, or every key of the span that it begins.
func (s *compiled) allowsUse(args [][]byte, u Use) bool {
	if u.For&Span == 0 {
		return s.allowsKey(args[u.At], u.For)
	}
	access := u.For &^ Span
	for i := range s.keys {
		if m := &s.keys[i]; m.access&access == access && m.rest == anything && allBegin(m.prefix, string(args[u.At]), string(args[u.At+1])) {
			return true
		}
	}
	return false
}

// allBegin reports whether all keys that are at least from and below to begin with a prefix. An empty to is no limit.
func allBegin(prefix, from, to string) bool {
	if !strings.HasPrefix(from, prefix) {
		return false
	}
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return to != "" && to <= prefix[:i]+string([]byte{prefix[i] + 1})
		}
	}
	return true
}
