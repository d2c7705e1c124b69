package origins

import (
	"encoding/binary"
	"sort"
)

// span is a run of consecutive revisions with one origin. It ends where the next one begins.
type span struct {
	first  uint64
	second int64
	name   int
}

// Reader looks up origins. It caches the group that it read last, so lookups of nearby revisions
// are cheap. Record must not run concurrently with At.
type Reader struct {
	log   *Log
	first uint64 // the group that was decoded last, and its size at that time
	size  int
	spans []span
	names []Origin
}

// Read returns a Reader.
func (l *Log) Read() Reader { return Reader{log: l} }

// At returns the origin of a revision. It is zero if it is not known.
func (r *Reader) At(revision uint64) Origin {
	groups := r.log.groups
	i := sort.Search(len(groups), func(i int) bool { return groups[i].first > revision })
	if i == 0 || revision > r.log.last {
		return Origin{}
	}
	if g := &groups[i-1]; g.first != r.first || len(g.b) != r.size {
		r.first, r.size = g.first, len(g.b)
		var ok bool
		if r.spans, r.names, ok = g.decode(r.spans[:0], r.names[:0]); !ok {
			r.spans = r.spans[:0]
		}
	}
	at := sort.Search(len(r.spans), func(i int) bool { return r.spans[i].first > revision })
	if at == 0 {
		return Origin{}
	}
	s := r.spans[at-1]
	o := r.names[s.name]
	o.Second = s.second
	return o
}

// Until returns the last revision that was made up to a second, 0 if it is not known.
func (l *Log) Until(second int64) uint64 {
	next := l.last + 1 // revisions from next on were made after second
	for i := len(l.groups) - 1; i >= 0; i-- {
		g := &l.groups[i]
		if begins, ok := g.startSecond(); ok && begins <= second {
			spans, _, ok := g.decode(nil, nil)
			if !ok {
				return 0
			}
			if at := sort.Search(len(spans), func(i int) bool { return spans[i].second > second }); at < len(spans) {
				next = spans[at].first
			}
			return next - 1
		}
		next = g.first
	}
	return 0
}

// startSecond returns the second in which the group begins.
func (g *group) startSecond() (second int64, ok bool) {
	d := decoder{g.b}
	d.byte()
	d.number()
	second = d.signed()
	return second, d.b != nil
}

// decode appends the spans and names of the group. It returns false if the group is damaged.
func (g *group) decode(spans []span, names []Origin) ([]span, []Origin, bool) {
	d := decoder{g.b}
	if d.byte() != groupFormat || d.number() != g.first {
		return spans, names, false
	}
	next, second := g.first, d.signed()
	whole := false // the last code was that of a name
	for len(d.b) > 0 {
		name := int(d.byte())
		whole = name < codeRepeat
		switch name {
		case codeRepeat:
			n := d.number()
			if next+n < next || next == g.first {
				return spans, names, false
			}
			next += n
			continue
		case codeLater:
			second += int64(d.number())
			continue
		case codeNew:
			name = len(names)
			names = append(names, Origin{Client: d.text(), Node: d.text()})
		case codeFar:
			name = int(min(d.number(), uint64(len(names))))
		}
		if name >= len(names) || next+1 == 0 {
			return spans, names, false
		}
		spans = append(spans, span{next, second, name})
		next++
	}
	return spans, names, d.b != nil && whole
}

// decoder reads numbers and texts. After one that is missing or damaged, b is nil.
type decoder struct{ b []byte }

func (d *decoder) byte() byte {
	if len(d.b) == 0 {
		d.b = nil
		return 0
	}
	c := d.b[0]
	d.b = d.b[1:]
	return c
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.b)
	return skip(d, n, size)
}

func (d *decoder) signed() int64 {
	n, size := binary.Varint(d.b)
	return skip(d, n, size)
}

func skip[N uint64 | int64](d *decoder, n N, size int) N {
	if size <= 0 {
		d.b = nil
		return 0
	}
	d.b = d.b[size:]
	return n
}

func (d *decoder) text() string {
	n := d.number()
	if n > uint64(len(d.b)) {
		d.b = nil
		return ""
	}
	text := string(d.b[:n])
	d.b = d.b[n:]
	return text
}
