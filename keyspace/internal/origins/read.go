package origins

import (
	"encoding/binary"
	"sort"
)

// originSpan is a run of consecutive revisions with one origin. It ends where the next one begins.
type originSpan struct {
	firstRev   uint64
	unixSecond int64
	nameIndex  int
}

// Reader looks up origins. It caches the group that it read last, so lookups of nearby revisions
// are cheap. Record must not run concurrently with At.
type Reader struct {
	log                 *Log
	cachedGroupFirstRev uint64 // the group that was decoded last, and its size at that time
	cachedGroupBytes    int
	cachedSpans         []originSpan
	cachedNames         []Origin
}

// Read returns a Reader.
func (l *Log) Read() Reader { return Reader{log: l} }

// At returns the origin of a revision. It is zero if it is not known.
func (r *Reader) At(revision uint64) Origin {
	groups := r.log.groups
	i := sort.Search(len(groups), func(i int) bool { return groups[i].firstRev > revision })
	if i == 0 || revision > r.log.newestRev {
		return Origin{}
	}
	if g := &groups[i-1]; g.firstRev != r.cachedGroupFirstRev || len(g.encoded) != r.cachedGroupBytes {
		r.cachedGroupFirstRev, r.cachedGroupBytes = g.firstRev, len(g.encoded)
		var ok bool
		if r.cachedSpans, r.cachedNames, ok = g.decode(r.cachedSpans[:0], r.cachedNames[:0]); !ok {
			r.cachedSpans = r.cachedSpans[:0]
		}
	}
	at := sort.Search(len(r.cachedSpans), func(i int) bool { return r.cachedSpans[i].firstRev > revision })
	if at == 0 {
		return Origin{}
	}
	s := r.cachedSpans[at-1]
	o := r.cachedNames[s.nameIndex]
	o.UnixSecond = s.unixSecond
	return o
}

// Until returns the last revision that was made up to a second, 0 if it is not known.
func (l *Log) Until(second int64) uint64 {
	next := l.newestRev + 1 // revisions from next on were made after second
	for i := len(l.groups) - 1; i >= 0; i-- {
		g := &l.groups[i]
		if begins, ok := g.startSecond(); ok && begins <= second {
			spans, _, ok := g.decode(nil, nil)
			if !ok {
				return 0
			}
			if at := sort.Search(len(spans), func(i int) bool { return spans[i].unixSecond > second }); at < len(spans) {
				next = spans[at].firstRev
			}
			return next - 1
		}
		next = g.firstRev
	}
	return 0
}

// startSecond returns the second in which the group begins.
func (g *originGroup) startSecond() (second int64, ok bool) {
	d := decoder{g.encoded}
	d.byte()
	d.number()
	second = d.signed()
	return second, d.unread != nil
}

// decode appends the spans and names of the group. It returns false if the group is damaged.
func (g *originGroup) decode(spans []originSpan, names []Origin) ([]originSpan, []Origin, bool) {
	d := decoder{g.encoded}
	if d.byte() != groupFormat || d.number() != g.firstRev {
		return spans, names, false
	}
	next, second := g.firstRev, d.signed()
	whole := false // the last code was that of a name
	for len(d.unread) > 0 {
		name := int(d.byte())
		whole = name < codeRepeat
		switch name {
		case codeRepeat:
			n := d.number()
			if next+n < next || next == g.firstRev {
				return spans, names, false
			}
			next += n
			continue
		case codeLater:
			second += int64(d.number())
			continue
		case codeNew:
			name = len(names)
			names = append(names, Origin{ClientName: d.text(), NodeName: d.text()})
		case codeFar:
			name = int(min(d.number(), uint64(len(names))))
		}
		if name >= len(names) || next+1 == 0 {
			return spans, names, false
		}
		spans = append(spans, originSpan{next, second, name})
		next++
	}
	return spans, names, d.unread != nil && whole
}

// decoder reads numbers and texts. After one that is missing or damaged, unread is nil.
type decoder struct{ unread []byte }

func (d *decoder) byte() byte {
	if len(d.unread) == 0 {
		d.unread = nil
		return 0
	}
	c := d.unread[0]
	d.unread = d.unread[1:]
	return c
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.unread)
	return skip(d, n, size)
}

func (d *decoder) signed() int64 {
	n, size := binary.Varint(d.unread)
	return skip(d, n, size)
}

func skip[N uint64 | int64](d *decoder, n N, size int) N {
	if size <= 0 {
		d.unread = nil
		return 0
	}
	d.unread = d.unread[size:]
	return n
}

func (d *decoder) text() string {
	n := d.number()
	if n > uint64(len(d.unread)) {
		d.unread = nil
		return ""
	}
	text := string(d.unread[:n])
	d.unread = d.unread[n:]
	return text
}
