package clients

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A blocking command such as BLPOP enters the log like any other write. If it finds nothing, it changes nothing, and its client waits on this node.
// Apply registers the client at the command's place in the log, so the client misses no later write. The server tries the command again, for the one
// key that was written:
//
//   - in the same batch, directly behind a write of this node to that key, so that no other client takes the new elements in between: see stageBehind;
//   - after a batch of any node was applied, if the key has more elements than the tries under way may take: see ready.
//
// It would be simpler to try all clients of a key after each write, but wrong. A client may have only one try in flight, since a second one might
// take an element for a client that has been served already. And while a client is tried in vain, a new element would go to a client that began to
// wait later. So the clients of a line are tried in the order in which they began to wait, and no more of them than the elements may serve.
//
// It would also be wrong to try too seldom: a client would wait although there is an element for it. So if a client stops waiting while it is tried,
// or because its try failed, the server looks at the key again, and the next client is tried.

// waiters holds the clients of this node that wait in blocking commands.
type waiters struct {
	listed  atomic.Int64 // number of clients in lines; while it is 0, writes skip the look-up
	blocked atomic.Int64 // clients whose command has found nothing yet: blocked_clients of INFO

	mu      sync.Mutex // innermost; may be locked while the store's lock is held
	seq     uint64     // highest waiter.seq; follows the wall clock, so that numbers of other nodes fit in
	lines   map[lineKey]*line
	dbs     map[uint32]int        // number of lines in each database
	streams map[lineKey][]lineKey // lines of each stream, by lineKey.at
	touched []*line               // lines whose keys were written since the last lookAround
	bound   []uint32              // databases that were exchanged or emptied after the last call of lookAround
	home    *loop                 // the loop that stages all tries found by look, so that they have one order
}

// line is a queue of clients that wait for elements of one type, at one key of a database. They are linked in the order in which they began to wait.
type line struct {
	id          lineKey
	first, last *seat
	idle        *seat // no client before this one can be tried now; nil: no client at all
	tries       int   // number of tries in flight for this line
	doubtful    int   // clients of this line with a try in flight, for any line, that may find nothing
	large       bool  // a try in flight for this line may become a job, which later tries would overtake
	touched     bool  // is in waiters.touched
}

type lineKey struct {
	key string
	db  uint32
	typ mvcc.Type

	// A stream has a line for each consumer group, and one for clients that read without a group and take nothing.
	group string
	reads bool
}

// at returns id without group and reads. The result is the same for all lines of a stream.
func (id lineKey) at() lineKey { return lineKey{key: id.key, db: id.db, typ: id.typ} }

// seat is the entry of one client in a line. A client that waits for several keys has a seat in each of their lines.
type seat struct {
	b             *waiter
	line          *line
	before, after *seat
}

// try is an attempt to serve the client b from the line id. It has yet to be staged.
type try struct {
	b  *waiter
	id lineKey
}

func (w *waiters) any() bool { return w.listed.Load() > 0 }

// list registers a client whose command found nothing. If the client is registered already, list ends its latest try, and the client waits on. Apply
// calls list at the command's place in the log. Reads that find nothing call it with the store's read lock held.
func (w *waiters) list(b *waiter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if b.gone {
		return
	}
	if b.listed {
		w.endTry(b)
		if b.least > 1 { // there may be elements, but too few for this client: others may take them
			for i := range b.seats {
				w.touch(b.seats[i].line)
			}
		}
		return
	}
	if w.lines == nil {
		w.lines, w.dbs, w.streams = map[lineKey]*line{}, map[uint32]int{}, map[lineKey][]lineKey{}
	}
	if w.home == nil {
		w.home = b.s.loop
	}
	w.seq = max(w.seq+1, uint64(time.Now().UnixNano()), b.ticket)
	b.seq, b.listed, b.trying = cmp.Or(b.ticket, w.seq), true, false
	b.seats = make([]seat, 0, len(b.keys))
	for _, key := range b.keys {
		w.join(b, b.lineOf(key))
	}
	w.listed.Add(1)
}

func (w *waiters) join(b *waiter, id lineKey) {
	l := w.lines[id]
	if l == nil {
		l = &line{id: id}
		w.lines[id] = l
		w.dbs[id.db]++
		if id.typ == mvcc.Stream {
			w.streams[id.at()] = append(w.streams[id.at()], id)
		}
	}
	before := l.last
	for before != nil && before.b.seq > b.seq { // b has waited on another node before
		before = before.before
	}
	if before != nil && before.b == b {
		return // the command names the key twice
	}
	b.seats = append(b.seats, seat{b: b, line: l, before: before})
	p := &b.seats[len(b.seats)-1]
	if before != nil {
		p.after, before.after = before.after, p
	} else {
		p.after, l.first = l.first, p
	}
	if p.after != nil {
		p.after.before = p
	} else {
		l.last = p
	}
	if l.idle == nil || b.seq < l.idle.b.seq {
		l.idle = p
	}
}

// drop ends a client's waiting. If the client was being tried for the line on, and the line has other clients to try, look is true. Then the caller
// must call Service.look for that line.
func (w *waiters) drop(b *waiter) (on lineKey, look bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	b.gone = true
	if !b.listed {
		return lineKey{}, false
	}
	on, look = b.on, b.trying
	w.endTry(b)
	b.listed = false
	w.listed.Add(-1)
	for i := range b.seats {
		w.leave(&b.seats[i])
	}
	b.seats = nil
	l := w.lines[on]
	return on, look && l != nil && l.idle != nil
}

func (w *waiters) leave(p *seat) {
	l := p.line
	if l.idle == p {
		l.idle = p.after
	}
	if p.before != nil {
		p.before.after = p.after
	} else {
		l.first = p.after
	}
	if p.after != nil {
		p.after.before = p.before
	} else {
		l.last = p.before
	}
	if l.first != nil {
		return
	}
	delete(w.lines, l.id)
	if l.id.typ == mvcc.Stream {
		w.leaveStream(l.id)
	}
	if w.dbs[l.id.db]--; w.dbs[l.id.db] == 0 {
		delete(w.dbs, l.id.db)
	}
}

func (w *waiters) leaveStream(id lineKey) {
	list := w.streams[id.at()]
	if list = slices.DeleteFunc(list, func(o lineKey) bool { return o == id }); len(list) == 0 {
		delete(w.streams, id.at())
	} else {
		w.streams[id.at()] = list
	}
}

// beginTry marks a client as being tried for a line. doubtful means that the try may find nothing. The caller holds w.mu.
func (w *waiters) beginTry(b *waiter, l *line, doubtful bool) try {
	b.trying, b.on, b.doubtful = true, l.id, doubtful
	l.tries++
	l.large = b.trial && b.typ != mvcc.Stream // the consumers of a group have no order that is worth a wait
	if doubtful {
		for i := range b.seats {
			b.seats[i].line.doubtful++
		}
	}
	return try{b, l.id}
}

// endTry marks a client as not being tried, so that it can be tried again. The caller holds w.mu.
func (w *waiters) endTry(b *waiter) {
	if !b.trying {
		return
	}
	b.trying = false
	for i := range b.seats {
		p := &b.seats[i]
		if p.line.id == b.on {
			p.line.tries--
			p.line.large = p.line.large && !b.trial
		}
		if b.doubtful {
			p.line.doubtful--
		}
		if p.line.idle == nil || b.seq < p.line.idle.b.seq {
			p.line.idle = p
		}
	}
}

// next returns the first client in the line that can be tried now, or nil.
func (l *line) next() *waiter {
	for l.idle != nil && (l.idle.b.trying || l.idle.b.leaving) {
		l.idle = l.idle.after
	}
	if l.idle == nil {
		return nil
	}
	return l.idle.b
}

// nextFor returns the first client in the line that can be tried now and is content with n elements, or nil. It passes over clients that need more.
func (l *line) nextFor(n int) *waiter {
	b := l.next()
	if b == nil || b.least <= n {
		return b
	}
	for p := l.idle.after; p != nil; p = p.after {
		if b := p.b; b.least <= n && !b.trying && !b.leaving {
			return b
		}
	}
	return nil
}

// giveUp ends a client's waiting, and reports whether it could. It cannot while the client is being tried. Then it only prevents further tries, and
// the caller must call it again if this try finds nothing.
func (w *waiters) giveUp(b *waiter) bool {
	w.mu.Lock()
	b.leaving = true
	trying := b.trying
	w.mu.Unlock()
	if trying {
		return false
	}
	w.drop(b)
	return true
}

// takeBehind appends the tries that are to follow directly behind a write. The write adds up to most elements for the line id, and at least certain
// ones unless it fails. Nothing is appended while a client of the line has a try in flight that may find nothing: that client comes first, and may
// need the new elements.
func (w *waiters) takeBehind(dst []try, id lineKey, most, certain int) []try {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.lines[id]
	if l == nil || l.doubtful > 0 {
		return dst
	}
	for len(dst) < behindMax && most > 0 && !l.large {
		b := l.next()
		if b == nil {
			break
		}
		dst = append(dst, w.beginTry(b, l, certain < b.least))
		most -= b.most
		certain -= b.most
	}
	return dst
}

// touch notes a line for the next lookAround. l may be nil. A line in which no client can be tried now is left out: either a try in flight finds the
// new elements, or the line is looked at when that try ends.
func (w *waiters) touch(l *line) {
	if l != nil && !l.touched && l.next() != nil {
		l.touched = true
		w.touched = append(w.touched, l)
	}
}

// lookAround tries the clients whose keys may have got elements from the batch that was just applied. After a snapshot was loaded, everywhere is
// true, and it looks at all lines. The goroutine that applies calls it with no lock held.
func (svc *Service) lookAround(everywhere bool) {
	w := &svc.waiters
	svc.changes.Moved()
	if !w.any() {
		return
	}
	w.mu.Lock()
	lines := w.touched
	for _, l := range lines {
		l.touched = false
	}
	if everywhere || len(w.bound) > 0 {
		lines = append(lines, w.linesOf(w.bound, everywhere)...)
	}
	w.touched, w.bound = nil, w.bound[:0]
	ids := make([]lineKey, len(lines))
	for i, l := range lines {
		ids[i] = l.id
	}
	w.mu.Unlock()
	svc.look(ids)
}

// linesOf returns the lines of some databases, or of all. The line whose first client has waited longest comes first. The caller holds w.mu.
func (w *waiters) linesOf(dbs []uint32, all bool) (lines []*line) {
	for id, l := range w.lines {
		if all || slices.Contains(dbs, id.db) {
			lines = append(lines, l)
		}
	}
	slices.SortFunc(lines, func(a, b *line) int {
		return cmp.Or(cmp.Compare(a.first.b.seq, b.first.b.seq), cmp.Compare(a.id.key, b.id.key))
	})
	return lines
}

// look counts the elements that there are now for some lines, and has as many clients tried as these may serve. Clients that only read are woken
// instead. Any goroutine may call it, with no lock held.
func (svc *Service) look(ids []lineKey) {
	if len(ids) == 0 {
		return
	}
	var tries []try
	if svc.machine.RLock() {
		for _, id := range ids {
			if id.reads {
				svc.waiters.wake(id)
				continue
			}
			view := svc.machine.View(id.db, svc.machine.LogTime(), true)
			if id.typ == mvcc.Stream {
				n, err := view.GroupReady([]byte(id.key), []byte(id.group))
				if err != nil {
					svc.waiters.endLine(id, err)
				}
				tries = svc.waiters.ready(tries, id, n)
				continue
			}
			tries = svc.waiters.ready(tries, id, view.Ready([]byte(id.key), id.typ))
		}
	}
	svc.machine.RUnlock()
	if len(tries) > 0 {
		home := svc.waiters.home // needs no lock: it was set when the first client was listed, and stays
		home.post(func() { home.stageTries(tries) })
	}
}

// ready appends tries for a line that has n elements now. Each try in flight counts for one element; the others are for clients that are not being
// tried.
func (w *waiters) ready(dst []try, id lineKey, n int) []try {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.lines[id]
	if l == nil {
		return dst
	}
	for n -= l.tries; n > 0 && !l.large; {
		b := l.nextFor(n)
		if b == nil {
			break
		}
		dst = append(dst, w.beginTry(b, l, true))
		n -= b.most
	}
	return dst
}

// waitTypes returns the types of keys on which a blocking command waits, or to which a write may add elements. Both depend on the command's group.
// Generic commands such as RENAME may bring a key of any type.
func waitTypes(e *entry) []mvcc.Type {
	switch e.Group {
	case "list":
		return []mvcc.Type{mvcc.List}
	case "sorted-set", "geo":
		return []mvcc.Type{mvcc.ZSet}
	case "stream":
		return []mvcc.Type{mvcc.Stream}
	case "generic":
		return []mvcc.Type{mvcc.List, mvcc.ZSet, mvcc.Stream}
	}
	return nil
}
