package lua

// stringObject is the object for a string.
type stringObject struct {
	objectHeader
	hash uint32 // 0 until it is computed
	text string
}

// String returns a string value. The string may have any bytes. It is for constants, which many
// states can share: it charges nothing. Strings for scripts come from State.NewString.
func String(s string) Value {
	v := newString(s)
	v.object.memoryCountEpoch = sharedEpoch
	v.str().sum() // computed now, because other goroutines may read the string concurrently later
	return v
}

func newString(s string) Value {
	return (&stringObject{objectHeader: objectHeader{kind: KindString}, text: s}).value()
}

func (s *stringObject) value() Value { return Value{object: &s.objectHeader} }

func (s *stringObject) equal(o *stringObject) bool {
	return s == o || len(s.text) == len(o.text) && (s.hash == o.hash || s.hash == 0 || o.hash == 0) && s.text == o.text
}

// sum returns the hash that places a string in a table. It affects the order of pairs, so it is
// computed as in Redis' Lua, over every byte.
func (s *stringObject) sum() uint32 {
	if s.hash == 0 {
		if h := hashText(s.text); h != 0 { // 0 for the empty string; it is not stored, as the string may be shared
			s.hash = h
		}
	}
	return s.hash
}

func hashText(s string) uint32 {
	h := uint32(len(s))
	for i := len(s) - 1; i >= 0; i-- {
		h ^= h<<5 + h>>2 + uint32(s[i])
	}
	return h
}
