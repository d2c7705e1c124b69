package console

import (
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/internal/client"
)

// Limits on how much is shown of writes.
const (
	changesShownMax = 12  // changes of one write
	changeBytesMax  = 200 // bytes of a value
	lookupsMax      = 60  // reads of old versions, to find previous values
)

// KeyRevision is one revision in a key's history.
type KeyRevision struct {
	Revision  string           `json:"rev"`
	At        int64            `json:"at"`               // seconds since 1970; 0 if not known
	Client    BinarySafeString `json:"client,omitempty"` // the client that made the write; empty if not known
	Node      BinarySafeString `json:"node,omitempty"`   // to which the client was connected
	Changes   []Change         `json:"changes"`
	More      int              `json:"more,omitempty"`      // changes that are left out
	Truncated bool             `json:"truncated,omitempty"` // there are further changes, which were not read

	mainRev uint64
}

// Change is what a write did to the key or to one of its elements.
type Change struct {
	Kind            string   `json:"kind"`              // as in HISTORY, or "touch" for a new time to live or a new name
	Type            string   `json:"type,omitempty"`    // of the key
	Count           int      `json:"count,omitempty"`   // elements of a collection that was created
	Element         *Excerpt `json:"element,omitempty"` // the element's name, if it has one
	Before          *Excerpt `json:"before,omitempty"`  // nil if there was nothing
	After           *Excerpt `json:"after,omitempty"`
	BeforeCompacted bool     `json:"compacted,omitempty"` // the previous value is compacted

	elementName   string // of the element
	needsOldValue bool   // Before is not known yet
}

// historyReader replays the rows of HISTORY for a key, oldest first, to find the previous value of
// each change:
//
//	create hash, put a 1, put b 1 | put a 2 | remove b
//	created, a hash of 2 fields   | a 1 -> 2 | b 1 -> removed
type historyReader struct {
	keyType         string // type of the key; "" while it is not known
	knowsAllValues  bool   // valuesByElement has the whole content of the key
	compactedRev    uint64
	valuesByElement map[string]*Excerpt // by element, "" for the value of a string; nil if the element does not exist
	revisions       []KeyRevision       // oldest first
}

// readHistory reads rows of HISTORY, newest first. now is the type that the key has after the
// newest row. Among rows up to the compacted revision, those of some elements may be missing.
func readHistory(rows []client.Reply, now string, compacted uint64) *historyReader {
	h := &historyReader{valuesByElement: map[string]*Excerpt{}, compactedRev: compacted}
	for i, r := range slices.Backward(rows) {
		if len(r.List) < 3 {
			continue
		}
		kind, payload := r.List[1].Text, r.List[2]
		if i == len(rows)-1 && kind != "create" && kind != "set" {
			h.keyType = now
		}
		rev, _, _ := strings.Cut(r.List[0].Text, "-")
		if n := len(h.revisions); n == 0 || h.revisions[n-1].Revision != rev {
			main, _ := strconv.ParseUint(rev, 10, 64)
			w := KeyRevision{Revision: rev, mainRev: main}
			w.readOrigin(r.List)
			h.revisions = append(h.revisions, w)
		}
		h.add(&h.revisions[len(h.revisions)-1], kind, payload)
	}
	return h
}

// readOrigin reads client, node and second from a row.
func (r *KeyRevision) readOrigin(row []client.Reply) {
	if len(row) < 7 {
		return
	}
	r.Client, r.At = BinarySafeString(row[4].Text), client.Number(row[6].Text)
	if !strings.HasPrefix(row[4].Text, serverClientPrefix) {
		r.Node = BinarySafeString(row[5].Text)
	}
}

// serverClientPrefix begins the client name of changes that no client requested, such as expiry.
// All members make them, whichever member proposes them.
const serverClientPrefix = "server: "

func (h *historyReader) add(w *KeyRevision, kind string, payload client.Reply) {
	c := Change{Kind: kind}
	switch kind {
	case "create":
		h.keyType = payload.Text
		h.knowsAllValues = w.mainRev > h.compactedRev
		h.valuesByElement = map[string]*Excerpt{}
	case "del":
		c.Before, c.needsOldValue = h.before("")
		h.keyType = ""
		h.knowsAllValues = true
		h.valuesByElement = map[string]*Excerpt{}
	case "set":
		if h.keyType != "" && h.keyType != "string" && payload.Text == h.keyType {
			c.Kind = "touch"
			break
		}
		c.Before, c.needsOldValue = h.before("")
		c.After = excerpt(payload.Text, changeBytesMax)
		h.keyType = "string"
		h.knowsAllValues = true
		h.valuesByElement = map[string]*Excerpt{"": c.After}
	case "put":
		h.put(&c, payload)
		if n := len(w.Changes); n > 0 && w.Changes[0].Kind == "create" && w.Changes[n-1].Kind == "create" {
			w.Changes[n-1].Count++ // the collection was created with this element
			return
		}
	case "remove":
		if payload.Null {
			break // an item of a list
		}
		c.elementName, c.Element = payload.Text, excerpt(payload.Text, changeBytesMax)
		if c.Before, c.needsOldValue = h.before(c.elementName); h.keyType == "set" {
			c.Before, c.needsOldValue = nil, false // a set member has no value
		}
		h.valuesByElement[c.elementName] = nil
	}
	c.Type = h.keyType
	w.Changes = append(w.Changes, c)
}

// put reads an element: field and value, member and score, ID and fields, or just a member or an
// item.
func (h *historyReader) put(c *Change, payload client.Reply) {
	if len(payload.List) < 2 {
		if h.keyType == "list" {
			c.After = excerpt(payload.Text, changeBytesMax)
			return
		}
		c.elementName, c.Element = payload.Text, excerpt(payload.Text, changeBytesMax)
		h.valuesByElement[c.elementName] = &Excerpt{}
		return
	}
	value := payload.List[len(payload.List)-1] // of a vector set, the attributes
	text := value.Text
	for i, part := range value.List {
		if i > 0 {
			text += " "
		}
		text += part.Text
	}
	c.elementName, c.Element = payload.List[0].Text, excerpt(payload.List[0].Text, changeBytesMax)
	c.Before, c.needsOldValue = h.before(c.elementName)
	c.After = excerpt(text, changeBytesMax)
	h.valuesByElement[c.elementName] = c.After
}

// before returns the previous value of an element. needsOldValue is true if it must be read from an
// old version.
func (h *historyReader) before(name string) (was *Excerpt, needsLookup bool) {
	was, known := h.valuesByElement[name]
	return was, !known && !h.knowsAllValues
}

// writes returns the writes newest first. If older rows follow, the oldest write may lack some of
// its changes. Then it is left to the next page.
func (h *historyReader) writes(more bool) []KeyRevision {
	list := h.revisions
	if more && len(list) > 1 {
		list = list[1:]
	} else if more && len(list) == 1 {
		list[0].Truncated = true
	}
	for i := range list {
		if n := len(list[i].Changes) - changesShownMax; n > 0 {
			list[i].Changes, list[i].More = list[i].Changes[:changesShownMax], n
		}
	}
	slices.Reverse(list)
	return list
}

// lookUpPrevious reads from old versions the previous values that this page of history does not
// contain.
func (s *commandSender) lookUpPrevious(key string, list []KeyRevision, compacted uint64) {
	lookups := 0
	for i := range list {
		for j := range list[i].Changes {
			c := &list[i].Changes[j]
			if !c.needsOldValue {
				continue
			}
			lookups++
			if list[i].mainRev <= max(compacted, 1) || lookups > lookupsMax {
				c.BeforeCompacted = list[i].mainRev > 1
				continue
			}
			var err error
			if c.Before, err = s.valueAt(key, list[i].mainRev-1, c.elementName); err != nil {
				c.BeforeCompacted = true
			}
		}
	}
}

// valueAt returns the value of an element at a revision, or that of a string if element is "". It
// returns nil if there was none.
func (s *commandSender) valueAt(key string, at uint64, element string) (*Excerpt, error) {
	t, err := s.doAt(at, "TYPE", key)
	if err != nil {
		return nil, err
	}
	var args []string
	switch t.Text {
	case "string":
		args = []string{"GETRANGE", key, "0", strconv.Itoa(changeBytesMax)}
	case typeJSON:
		if size, err := s.size(at, typeJSON, key); err != nil || size > pageBytesMax {
			return nil, err
		}
		args = []string{"JSON.GET", key}
	case "hash":
		args = []string{"HGET", key, element}
	case typeVectorSet:
		args = []string{"VGETATTR", key, element}
	case "zset":
		args = []string{"ZSCORE", key, element}
	default:
		return nil, nil // a member or an entry has no value
	}
	r, err := s.doAt(at, args...)
	if err != nil || r.Null {
		return nil, err
	}
	return excerpt(r.Text, changeBytesMax), nil
}
