package console

import (
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/internal/client"
)

// Limits on how much is shown of writes.
const (
	shownMax  = 12  // changes of one write
	changeMax = 200 // bytes of a value
	looksMax  = 60  // reads of the past, to find previous values
)

// Write is one revision in a key's history.
type Write struct {
	Revision string   `json:"rev"`
	At       int64    `json:"at"`               // seconds since 1970; 0 if not known
	Client   Text     `json:"client,omitempty"` // that made it; empty if not known
	Node     Text     `json:"node,omitempty"`   // to which the client was connected
	Changes  []Change `json:"changes"`
	More     int      `json:"more,omitempty"` // changes that are left out
	Cut      bool     `json:"cut,omitempty"`  // there are others, which were not read

	main uint64
}

// Change is what a write did to the key or to one of its elements.
type Change struct {
	Kind    string `json:"kind"`              // as HISTORY says it, or "touch": another time to live, or another name
	Type    string `json:"type,omitempty"`    // of the key
	Count   int    `json:"count,omitempty"`   // elements of a collection that was created
	Element *Piece `json:"element,omitempty"` // that has a name
	Before  *Piece `json:"before,omitempty"`  // nil if there was nothing
	After   *Piece `json:"after,omitempty"`
	Gone    bool   `json:"gone,omitempty"` // the previous value is compacted

	name string // of the element
	look bool   // Before is not known yet
}

// reader follows a key through the rows of HISTORY, oldest first, so that each change finds the previous value:
//
//	create hash, put a 1, put b 1 | put a 2 | remove b
//	created, a hash of 2 fields   | a 1 -> 2 | b 1 -> removed
type reader struct {
	kind      string // type of the key; "" while it is not known
	whole     bool   // all that the key holds is in has
	compacted uint64
	has       map[string]*Piece // by element, "" for the value of a string; nil: it is not there
	list      []Write           // oldest first
}

// readHistory reads rows of HISTORY, newest first. now is the type that the key has after the newest row. Among rows up to the compacted revision,
// those of some elements may be missing.
func readHistory(rows []client.Reply, now string, compacted uint64) *reader {
	h := &reader{has: map[string]*Piece{}, compacted: compacted}
	for i, r := range slices.Backward(rows) {
		if len(r.List) < 3 {
			continue
		}
		kind, what := r.List[1].Text, r.List[2]
		if i == len(rows)-1 && kind != "create" && kind != "set" {
			h.kind = now
		}
		rev, _, _ := strings.Cut(r.List[0].Text, "-")
		if n := len(h.list); n == 0 || h.list[n-1].Revision != rev {
			main, _ := strconv.ParseUint(rev, 10, 64)
			w := Write{Revision: rev, main: main}
			w.origin(r.List)
			h.list = append(h.list, w)
		}
		h.add(&h.list[len(h.list)-1], kind, what)
	}
	return h
}

// origin reads client, node and second from a row.
func (w *Write) origin(row []client.Reply) {
	if len(row) < 7 {
		return
	}
	w.Client, w.At = Text(row[4].Text), client.Number(row[6].Text)
	if !strings.HasPrefix(row[4].Text, ownPrefix) {
		w.Node = Text(row[5].Text)
	}
}

// ownPrefix begins the names of changes that no client asked for, such as expiry. All members make them, whichever of them proposes.
const ownPrefix = "server: "

func (h *reader) add(w *Write, kind string, what client.Reply) {
	c := Change{Kind: kind}
	switch kind {
	case "create":
		h.kind, h.whole, h.has = what.Text, w.main > h.compacted, map[string]*Piece{}
	case "del":
		c.Before, c.look = h.before("")
		h.kind, h.whole, h.has = "", true, map[string]*Piece{}
	case "set":
		if h.kind != "" && h.kind != "string" && what.Text == h.kind {
			c.Kind = "touch"
			break
		}
		c.Before, c.look = h.before("")
		c.After = piece(what.Text, changeMax)
		h.kind, h.whole, h.has = "string", true, map[string]*Piece{"": c.After}
	case "put":
		h.put(&c, what)
		if n := len(w.Changes); n > 0 && w.Changes[0].Kind == "create" && w.Changes[n-1].Kind == "create" {
			w.Changes[n-1].Count++ // it was made with this element
			return
		}
	case "remove":
		if what.Null {
			break // an item of a list
		}
		c.name, c.Element = what.Text, piece(what.Text, changeMax)
		if c.Before, c.look = h.before(c.name); h.kind == "set" {
			c.Before, c.look = nil, false // a member holds nothing
		}
		h.has[c.name] = nil
	}
	c.Type = h.kind
	w.Changes = append(w.Changes, c)
}

// put reads an element: field and value, member and score, id and fields, or a member or an item alone.
func (h *reader) put(c *Change, what client.Reply) {
	if len(what.List) < 2 {
		if h.kind == "list" {
			c.After = piece(what.Text, changeMax)
			return
		}
		c.name, c.Element = what.Text, piece(what.Text, changeMax)
		h.has[c.name] = &Piece{}
		return
	}
	value := what.List[1]
	text := value.Text
	for i, part := range value.List {
		if i > 0 {
			text += " "
		}
		text += part.Text
	}
	c.name, c.Element = what.List[0].Text, piece(what.List[0].Text, changeMax)
	c.Before, c.look = h.before(c.name)
	c.After = piece(text, changeMax)
	h.has[c.name] = c.After
}

// before returns the previous value of an element. look is set if the past has to be asked for it.
func (h *reader) before(name string) (was *Piece, look bool) {
	was, known := h.has[name]
	return was, !known && !h.whole
}

// writes returns the writes newest first. If older rows follow, the oldest write may lack some of its changes. Then it is left to the next page.
func (h *reader) writes(more bool) []Write {
	list := h.list
	if more && len(list) > 1 {
		list = list[1:]
	} else if more && len(list) == 1 {
		list[0].Cut = true
	}
	for i := range list {
		if n := len(list[i].Changes) - shownMax; n > 0 {
			list[i].Changes, list[i].More = list[i].Changes[:shownMax], n
		}
	}
	slices.Reverse(list)
	return list
}

// lookBack asks the past for the previous values that this page of history does not tell.
func (a *asker) lookBack(key string, list []Write, compacted uint64) {
	looks := 0
	for i := range list {
		for j := range list[i].Changes {
			c := &list[i].Changes[j]
			if !c.look {
				continue
			}
			if looks++; list[i].main <= max(compacted, 1) || looks > looksMax {
				c.Gone = list[i].main > 1
				continue
			}
			var err error
			if c.Before, err = a.past(key, list[i].main-1, c.name); err != nil {
				c.Gone = true
			}
		}
	}
}

// past returns what an element held at a revision, or a string if element is "". It returns nil if there was nothing.
func (a *asker) past(key string, at uint64, element string) (*Piece, error) {
	t, err := a.at(at, "TYPE", key)
	if err != nil {
		return nil, err
	}
	var args []string
	switch t.Text {
	case "string":
		args = []string{"GETRANGE", key, "0", strconv.Itoa(changeMax)}
	case "hash":
		args = []string{"HGET", key, element}
	case "zset":
		args = []string{"ZSCORE", key, element}
	default:
		return nil, nil // a member or an entry has no value
	}
	r, err := a.at(at, args...)
	if err != nil || r.Null {
		return nil, err
	}
	return piece(r.Text, changeMax), nil
}
