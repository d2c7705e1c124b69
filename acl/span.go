package acl

import "strings"

// allowsUse reports whether the user may use the key that an argument names, or every key of the
// range that starts at it, or every key that begins with it.
func (s *compiledSelector) allowsUse(args [][]byte, u Use) bool {
	if u.For&(Span|Prefix) == 0 {
		return s.allowsKey(args[u.At], u.For)
	}
	access := u.For &^ (Span | Prefix)
	for i := range s.keyPatterns {
		m := &s.keyPatterns[i]
		if m.access&access != access || m.suffix != suffixAny {
			continue
		}
		if u.For&Prefix != 0 && strings.HasPrefix(string(args[u.At]), m.literalPrefix) ||
			u.For&Span != 0 && rangeHasPrefix(m.literalPrefix, string(args[u.At]), string(args[u.At+1])) {
			return true
		}
	}
	return false
}

// rangeHasPrefix reports whether all keys in the range [from, to) have the prefix. An empty to
// means no upper bound.
func rangeHasPrefix(prefix, from, to string) bool {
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
