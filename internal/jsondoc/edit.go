package jsondoc

import (
	"cmp"
	"errors"
	"slices"
)

// Errors of changes.
var (
	// ErrDepth means that the result would be nested more deeply than DepthMax.
	ErrDepth = errors.New("jsondoc: document is nested too deeply")
	// ErrTooLong means that the result would be longer than the limit.
	ErrTooLong = errors.New("jsondoc: document is too long")
)

// Editor collects changes of a document, which all refer to its original text. A change within a
// part that is replaced or removed has no effect, and a repeated change has its effect once.
type Editor struct {
	Doc   []byte
	Work  *Work
	edits []edit
}

// edit replaces the bytes from..to with the concatenation of before, text and after.
type edit struct {
	from, to      int
	before, after string
	text          []byte
	removesChild  bool // so one of the commas around it is removed too
}

// Changed reports whether any change was collected.
func (e *Editor) Changed() bool { return len(e.edits) > 0 }

// Grow makes space for one change of each of n matches.
func (e *Editor) Grow(n int) { e.edits = slices.Grow(e.edits, n) }

// checkDepth stops the work unless a value of that depth fits into that many containers.
func (e *Editor) checkDepth(around, depth int) {
	if around+depth > DepthMax {
		e.Work.fail(ErrDepth)
	}
}

// Replace replaces a value. depth is Depth(value).
func (e *Editor) Replace(m Match, value []byte, depth int) {
	e.checkDepth(m.Depth, depth)
	e.edits = append(e.edits, edit{from: m.From, to: m.To, text: value})
}

// Remove removes an item or a member.
func (e *Editor) Remove(m Match) {
	e.edits = append(e.edits, edit{from: m.start, to: m.To, removesChild: true})
}

// AppendToString appends the content of a String to another.
func (e *Editor) AppendToString(m Match, tail []byte) {
	e.edits = append(e.edits, edit{from: m.To - 1, to: m.To - 1, text: tail[1 : len(tail)-1]})
}

// AddMember adds a member to the end of an object that does not have its name, which is quoted.
func (e *Editor) AddMember(object Match, name, value []byte) {
	e.Append(object, slices.Concat(name, []byte(":"), value), Depth(value))
}

// Append adds items to the end of an array. They are separated by commas, and the deepest has that
// depth.
func (e *Editor) Append(array Match, items []byte, depth int) {
	e.checkDepth(array.Depth+1, depth)
	add := edit{from: array.To - 1, to: array.To - 1, text: items}
	if array.To-array.From > len("[]") {
		add.before = ","
	}
	e.edits = append(e.edits, add)
}

// InsertBefore is Append for items that go before another item.
func (e *Editor) InsertBefore(item Match, items []byte, depth int) {
	e.checkDepth(item.Depth, depth)
	e.edits = append(e.edits, edit{from: item.From, to: item.From, text: items, after: ","})
}

// Keep removes all items of an array except those from first to last.
func (e *Editor) Keep(array, first, last Match) {
	e.edits = append(e.edits, edit{from: array.From + 1, to: first.From}, edit{from: last.To, to: array.To - 1})
}

// Item returns the item of an array with an index, which must exist.
func (e *Editor) Item(array Match, index int) Match {
	c, _ := firstChild(e.Doc, array.From)
	for range index {
		c, _ = c.next(e.Doc)
	}
	e.Work.Scan(c.to - array.From)
	return Match{From: c.from, To: c.to, Depth: array.Depth + 1, start: c.start}
}

// Result returns the changed document in new memory, and the number of changes that had an effect.
// The errors are ErrTooLong, ErrDepth, and that of the Work.
func (e *Editor) Result(bytesMax int) (doc []byte, changes int, err error) {
	slices.SortStableFunc(e.edits, func(a, b edit) int { return cmp.Compare(a.from, b.from) })
	effective, size := e.edits[:0], len(e.Doc)
	for _, next := range e.edits {
		if n := len(effective); n > 0 && (next.from < effective[n-1].to || next.from == effective[n-1].from &&
			next.to == effective[n-1].to) {
			continue
		}
		effective = append(effective, next)
		size += len(next.before) + len(next.text) + len(next.after) - (next.to - next.from)
	}
	if size > max(bytesMax, len(e.Doc)) {
		e.Work.fail(ErrTooLong)
	}
	if e.Work.Allocate(size); e.Work.Err() != nil {
		return nil, 0, e.Work.err
	}
	doc, at := make([]byte, 0, size), 0
	for _, next := range effective {
		doc = append(append(append(append(doc, e.Doc[at:next.from]...), next.before...), next.text...), next.after...)
		if at = next.to; next.removesChild && e.Doc[at] == ',' {
			at++
		} else if next.removesChild && doc[len(doc)-1] == ',' {
			doc = doc[:len(doc)-1]
		}
	}
	return append(doc, e.Doc[at:]...), len(effective), nil
}

// Merge applies a merge patch of RFC 7396 to values. If one contains another, the inner one is
// patched first.
func (e *Editor) Merge(matches []Match, patch []byte) {
	matches = slices.Clone(matches)
	slices.SortFunc(matches, func(a, b Match) int { return cmp.Compare(a.From, b.From) })
	depth := Depth(patch)
	for matches = slices.Compact(matches); len(matches) > 0 && e.Work.err == nil; {
		outer := matches[0]
		var merged []byte
		merged, matches = e.mergeNested(matches, patch, depth)
		e.Replace(outer, merged, 0)
	}
}

// mergeNested returns the first of the sorted matches after the patch, and the matches after it.
func (e *Editor) mergeNested(matches []Match, patch []byte, depth int) (merged []byte, rest []Match) {
	outer, at := matches[0], matches[0].From
	e.checkDepth(outer.Depth, depth)
	var target []byte
	for rest = matches[1:]; len(rest) > 0 && rest[0].From < outer.To; {
		inner := rest[0]
		merged, rest = e.mergeNested(rest, patch, depth)
		if !e.Work.Allocate(inner.From - at + len(merged)) {
			return nil, nil
		}
		target, at = append(append(target, e.Doc[at:inner.From]...), merged...), inner.To
	}
	if !e.Work.Allocate(2*(outer.To-at) + len(target) + len(patch)) {
		return nil, nil
	}
	target = append(target, e.Doc[at:outer.To]...)
	return appendMerged(e.Work, make([]byte, 0, len(target)+len(patch)), target, patch), rest
}

// appendMerged appends a value after a merge patch. target is nil if it does not exist.
func appendMerged(w *Work, dst, target, patch []byte) []byte {
	if patch[0] != '{' || !w.Scan(len(target)+2*len(patch)) {
		return append(dst, patch...)
	}
	dst = append(dst, '{')
	add := func(name, old, change []byte) {
		if change != nil && KindOf(change) == Null {
			return
		}
		if dst[len(dst)-1] != '{' {
			dst = append(dst, ',')
		}
		if dst = append(append(dst, name...), ':'); change == nil {
			dst = append(dst, old...)
		} else {
			dst = appendMerged(w, dst, old, change)
		}
	}
	changes := indexMembers(w, patch)
	if target != nil && target[0] == '{' {
		for name, old := range Members(target) {
			w.charge(stepsPerMatch, 0)
			add(name, old, changes[string(name)])
			delete(changes, string(name))
		}
	}
	for name, change := range Members(patch) {
		if changes[string(name)] != nil {
			add(name, nil, change)
		}
	}
	return append(dst, '}')
}
