package watch

import (
	"math"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
)

// bookmark is the position of a client in the log. The client's next call continues there, although the client can only pass the id of the last change that it
// received.
type bookmark struct {
	asked int64 // monotonic time of the client's last question or answer
	names []bookmarkOfName
}

type bookmarkOfName struct {
	name        string
	said, known mvcc.Revision // as in nameRead
}

// sameNamesMax is how many positions of one name enter looks at. A client that repeats a name more often reads some changes again, in vain.
const sameNamesMax = 16

// enter records that a client follows the log, and its position. If the client passes the same id as before, it continues after the changes that were already
// read for it. The first client starts the reader.
func (l *Log) enter(q *Question) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.places[q.client.ID()]
	if p == nil {
		p = &bookmark{}
		l.places[q.client.ID()] = p
		l.following.Store(int32(len(l.places)))
	}
	if !l.started {
		l.started = true
		l.done.Go(l.run)
	}
	before := map[string][]bookmarkOfName{}
	for _, at := range p.names {
		if list := before[at.name]; len(list) < sameNamesMax {
			before[at.name] = append(list, at)
		}
	}
	for i := range q.names {
		v := &q.names[i]
		if v.Prev {
			l.olds.Store(true)
		}
		for _, at := range before[string(v.text)] {
			if at.said == v.said && at.known.Compare(v.known) > 0 {
				v.known = at.known
			}
		}
	}
	l.keep(q)
	l.wake()
}

// Resumes reports whether the ids continue at the recorded position of the client, and if so, sets the position of the question. The client can then wait at
// once. The node need not ask for the read index first, because the reader will send the client all new changes.
func (l *Log) Resumes(q *Question, ids [][]byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.places[q.client.ID()]
	if p == nil || len(p.names) != len(q.names) {
		return false
	}
	for i, at := range p.names {
		id, _ := command.ReadChangeID(ids[i], math.MaxUint64) // "$" never equals a recorded id
		if at.name != string(q.names[i].text) || at.said != id {
			return false
		}
		q.names[i].said, q.names[i].known = at.said, at.known
	}
	return true
}

// note is keep for callers that do not hold mu. The client must not be in l.waiting.
func (l *Log) note(q *Question) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep(q)
}

// keep records the position of a client that follows the log. The caller holds mu.
func (l *Log) keep(q *Question) {
	p := l.places[q.client.ID()]
	if p == nil {
		return
	}
	p.asked = l.Mono()
	if len(p.names) != len(q.names) {
		p.names = make([]bookmarkOfName, len(q.names))
	}
	for i := range q.names {
		v, at := &q.names[i], &p.names[i]
		if at.name != string(v.text) {
			at.name = string(v.text)
		}
		at.said, at.known = v.said, v.known
	}
}

// Tidy forgets followers that are no longer connected, and followers that do not wait and have not asked for longer than patience. clients returns the ids of
// the connected clients. A wait does not count as silence: keep updates the time of waiting followers with each block.
func (l *Log) Tidy(clients func() map[uint64]bool) {
	if l.following.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	here, waits, olds := clients(), map[uint64]bool{}, false
	for _, list := range l.waiting {
		for _, q := range list {
			waits[q.client.ID()] = true
		}
	}
	for id, p := range l.places {
		if !here[id] || !waits[id] && l.Mono()-p.asked > int64(patience) {
			delete(l.places, id)
			continue
		}
		for _, v := range p.names {
			n, _ := Parse([]byte(v.name))
			olds = olds || n.Prev
		}
	}
	l.olds.Store(olds)
	if l.following.Store(int32(len(l.places))); len(l.places) == 0 {
		l.wake()
	}
}

// Held returns the main revision up to which compaction may go: clients of this node have yet to read the changes after it. ok is false if no client holds
// compaction back. Clients whose position is older than the compacted revision do not count.
func (l *Log) Held(compacted uint64) (rev uint64, ok bool) {
	if l.following.Load() == 0 {
		return 0, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	rev = math.MaxUint64
	for _, p := range l.places {
		for _, v := range p.names {
			if main := knownMain(v.known); main >= compacted {
				rev = min(rev, main)
			}
		}
	}
	return rev, rev != math.MaxUint64
}

// knownMain returns the last main revision of which a client at the position known has read all changes.
func knownMain(known mvcc.Revision) uint64 {
	if known.Sub == math.MaxUint32 || known.Main == 0 {
		return known.Main
	}
	return known.Main - 1
}

// Told returns the result of Held as it is sent to other members: 0 if no client holds compaction back, otherwise the revision plus one.
func (l *Log) Told() uint64 {
	if l.following.Load() == 0 {
		return 0
	}
	_, compacted := l.Revisions()
	if rev, ok := l.Held(compacted); ok {
		return rev + 1
	}
	return 0
}
