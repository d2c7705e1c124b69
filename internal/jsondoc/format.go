package jsondoc

// Format is the white space with which JSON.GET prints a document.
type Format struct {
	Indent  []byte // for each level, at the start of a line
	Newline []byte
	Space   []byte // after the name of a member
}

// Apply returns a document with white space. It returns doc itself if the format is empty.
func (f *Format) Apply(w *Work, doc []byte) ([]byte, error) {
	if len(f.Indent)+len(f.Newline)+len(f.Space) == 0 {
		return doc, w.Err()
	}
	size := 0
	f.layOut(doc, func(part []byte, times int) bool {
		size += len(part) * times
		return w.charge(stepsPerValue+times, 0) && w.Allocate(len(part)*times)
	})
	if w.Err() != nil {
		return nil, w.err
	}
	out := make([]byte, 0, size)
	f.layOut(doc, func(part []byte, times int) bool {
		for range times {
			out = append(out, part...)
		}
		return true
	})
	return out, nil
}

// layOut calls emit with the parts of the result, until it returns false.
func (f *Format) layOut(doc []byte, emit func(part []byte, times int) bool) {
	from, depth := 0, 0
	breakAt := func(i int) bool {
		text := doc[from:i]
		from = i
		return emit(text, 1) && emit(f.Newline, 1) && emit(f.Indent, depth)
	}
	for i, more := 0, true; i < len(doc); i++ {
		switch doc[i] {
		case '"':
			i = endOfString(doc, i) - 1
		case '[', '{':
			if doc[i+1] == ']' || doc[i+1] == '}' {
				i++ // an empty one stays on its line
			} else {
				depth++
				more = breakAt(i + 1)
			}
		case ']', '}':
			depth--
			more = breakAt(i)
		case ',':
			more = breakAt(i + 1)
		case ':':
			more = emit(doc[from:i+1], 1) && emit(f.Space, 1)
			from = i + 1
		}
		if !more {
			return
		}
	}
	emit(doc[from:], 1)
}
