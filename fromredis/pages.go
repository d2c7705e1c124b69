package fromredis

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// A group that follows another group asks any of its members for pages: RAFT PAGES question. The reply is an array: the answer as JSON, and
// behind it the pieces of all its pages. This file has the side that answers, and group.go the one that asks.

// Limits of answers.
const (
	pagesAtOnce = 40               // so that a link between regions is not idle for most of the time
	answerBytes = 4 << 20          // after which an answer gets no further page
	askerLife   = 30 * time.Second // for which history is kept for a group that is silent
)

// pagesQuestion says how far the asking group has come. Groups of different versions exchange it, so the names in the tags never change.
type pagesQuestion struct {
	Group     uint64     `json:"group"`   // that asks
	History   string     `json:"history"` // of Place; empty if there is none yet
	Place     mvcc.Place `json:"place"`
	Libraries uint64     `json:"libraries"` // hash of those that it has
}

// pagesAnswer describes the pages behind the place of a question.
type pagesAnswer struct {
	History   string   `json:"history"`  // names the group. A restored one has another name, since its revisions may mean other changes
	Revision  uint64   `json:"revision"` // the newest one when the pages were read; at least their mvcc.Page.WholeAt
	Semantics uint64   `json:"semantics"`
	Members   []string `json:"members"`

	Anew    bool       `json:"anew,omitzero"`    // the place is not in this group's history; a copy can begin at Revision
	Refusal string     `json:"refusal,omitzero"` // why the group cannot be followed
	Pages   []pageHead `json:"pages,omitzero"`

	Libraries uint64   `json:"libraries"`
	Codes     [][]byte `json:"codes,omitzero"` // names and codes in turn, if the question has another hash
}

type pageHead struct {
	Pieces int        `json:"pieces"`
	Next   mvcc.Place `json:"next"`
}

func historyOf(group uint64) string { return fmt.Sprintf("%040x", group) }

// pageSource is what a node remembers of the groups that ask it.
type pageSource struct {
	mu        sync.Mutex
	askers    map[uint64]asker // by group
	libraries []keyspace.Library
	hash      uint64 // of libraries; 0 before the first question
}

type asker struct {
	revision uint64 // it needs the history from here on
	asked    time.Time
}

// Pages runs RAFT PAGES, for a connection with or without TLS. It blocks.
func (n *Intake) Pages(text []byte, secure bool) resp.Value {
	var q pagesQuestion
	if json.Unmarshal(text, &q) != nil {
		return resp.Error("ERR the question is not understood")
	}
	if n.Writer.AwaitReadIndex() != nil { // a member that is cut off would answer for ever that nothing is new
		return commit.NoQuorum
	}
	own, addresses := n.Group(secure)
	a := pagesAnswer{History: historyOf(own), Members: addresses}
	var pieces [][]byte
	err := n.machine.Beside(func(s *keyspace.Space) (err error) {
		switch {
		case q.Group == own:
			a.Refusal = "a group cannot follow itself"
		case n.machine.Slots() != nil:
			a.Refusal = "it is a shard of a cluster, whose keys may move"
		case q.History != a.History:
			a.Anew = true
		default:
			n.pin(q.Group, q.Place.Revision)
			pieces, err = readPages(s, q.Place, &a)
		}
		n.pages.addLibraries(s, q.Libraries, &a)
		a.Revision, a.Semantics = max(a.Revision, s.Store.Revision()), n.machine.Semantics()
		if a.Anew {
			n.pin(q.Group, a.Revision)
		}
		return err
	})
	if err != nil {
		return resp.Error("ERR " + oneLine(err.Error()))
	}
	n.Writer.AwaitSync() // the answer may have changes that a group of one can still lose
	list := []resp.Value{resp.BulkString(encode(&a))}
	for _, piece := range pieces {
		list = append(list, resp.Bulk(piece))
	}
	return resp.Array(list...)
}

// readPages notes the pages from a place on in a, and returns their pieces.
func readPages(s *keyspace.Space, at mvcc.Place, a *pagesAnswer) (pieces [][]byte, err error) {
	s.Store.RLock()
	keys := mvcc.Choice{Databases: s.Databases}
	s.Store.RUnlock()
	for size, newest := 0, false; !newest && size < answerBytes && len(a.Pages) < pagesAtOnce; {
		p, err := s.Store.Copy(at, keys)
		switch {
		case err != nil && len(a.Pages) > 0: // the next question meets it again
			return pieces, nil
		case errors.Is(err, mvcc.ErrCompacted), errors.Is(err, mvcc.ErrFuture), errors.Is(err, mvcc.ErrRecopy):
			a.Anew = true
			return nil, nil
		case errors.Is(err, mvcc.ErrLeased):
			a.Refusal = err.Error()
			return nil, nil
		case err != nil:
			return nil, err
		}
		for _, piece := range p.Pieces {
			size += len(piece)
		}
		pieces, a.Pages = append(pieces, p.Pieces...), append(a.Pages, pageHead{len(p.Pieces), p.Next})
		at, newest, a.Revision = p.Next, p.Newest, max(a.Revision, p.WholeAt)
	}
	return pieces, nil
}

// addLibraries gives a the hash of the libraries, and their codes if the asking group has others.
func (p *pageSource) addLibraries(s *keyspace.Space, have uint64, a *pagesAnswer) {
	s.Store.RLock()
	view := s.View(0, 0, 0, false)
	list := view.Libraries()
	s.Store.RUnlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hash == 0 || !slices.Equal(p.libraries, list) {
		sum := xxhash.New()
		for _, l := range list {
			fmt.Fprint(sum, len(l.Code), " ", l.Code) // the code has the name
		}
		p.libraries, p.hash = list, sum.Sum64()
	}
	for a.Libraries = p.hash; have != p.hash && len(list) > 0; list = list[1:] {
		a.Codes = append(a.Codes, []byte(list[0].Name), []byte(list[0].Code))
	}
}

// pin keeps the history after a revision for a group.
func (n *Intake) pin(group, revision uint64) {
	defer n.Writer.Pin(revision)
	p := &n.pages
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.askers == nil {
		p.askers = map[uint64]asker{}
	}
	p.askers[group] = asker{revision, time.Now()}
}

// Held returns the oldest revision that a group which follows this node still needs. ok is false if none needs any.
// A group that compaction has passed still counts, since it is about to begin a new copy.
func (n *Intake) Held(compacted uint64) (rev uint64, ok bool) {
	p := &n.pages
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.askers, func(_ uint64, a asker) bool { return time.Since(a.asked) > askerLife })
	rev = math.MaxUint64
	for _, a := range p.askers {
		rev = min(rev, max(a.revision, compacted))
	}
	return rev, len(p.askers) > 0
}

func encode(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic("fromredis: " + err.Error())
	}
	return string(text)
}
