package console

import (
	"context"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/internal/client"
)

// Limits of values.
const (
	// size of the largest collection whose old versions are shown, since the store may have to
	// rebuild them
	oldVersionElementsMax = 1_000_000
	elementsMax           = 100     // at a time
	elementShownBytesMax  = 400     // bytes that are shown of an element
	textMax               = 4096    // bytes that are shown of a string at a time
	documentMax           = 100_000 // bytes of a string that may be JSON, which is shown as a whole
	pageBytesMax          = 2 << 20 // that a page of elements may take, if all are as large as the average
)

type valueRequest struct {
	DB   int              `json:"db"`
	Key  BinarySafeString `json:"key"`
	At   string           `json:"at"`   // the revision of a write: its value, and the one before it; "" is now
	From string           `json:"from"` // a position in the value: an offset, or a scan cursor
}

// ValuePage is the value of a key after a write, and before it.
type ValuePage struct {
	// set if the write is compacted: After is as of this revision, the oldest that can be read
	Oldest          string        `json:"oldest,omitempty"`
	Stale           bool          `json:"stale,omitempty"` // there is no quorum
	After           *ValueExcerpt `json:"after"`
	Before          *ValueExcerpt `json:"before,omitempty"`
	BeforeCompacted bool          `json:"compacted,omitempty"` // the previous value is compacted
	Large           bool          `json:"large,omitempty"`     // too large to show an old version
}

// ValueExcerpt is a part of a value.
type ValueExcerpt struct {
	Type  string       `json:"type"`
	Size  int64        `json:"size"`            // of all of it, in bytes or elements
	Text  *Excerpt     `json:"text,omitempty"`  // of a string
	Items [][]*Excerpt `json:"items,omitempty"` // of a collection: names and values
	From  int64        `json:"from"`            // offset of the first byte or item
	Next  string       `json:"next,omitempty"`  // there is more
}

func (c userConsole) value(ctx context.Context, q valueRequest) (any, error) {
	at, err := parseRevision(q.At)
	if err != nil {
		return nil, err
	}
	a, err := c.open(ctx, q.DB)
	if err != nil {
		return nil, err
	}
	defer a.close()
	key := string(q.Key)
	now := &KeyPage{}
	if err := a.describe(now, key); err != nil {
		return nil, err
	}
	if at > 0 && now.Large {
		return &ValuePage{Large: true}, nil
	}
	v := &ValuePage{Stale: a.readsAreStale}
	if at > 0 && at < a.compactedRev {
		at, v.Oldest = a.compactedRev, strconv.FormatUint(a.compactedRev, 10)
	}
	if v.After, err = a.view(at, key, q.From); err != nil || at <= 1 {
		return v, err
	}
	if v.Before, err = a.view(at-1, key, q.From); client.Refused(err) {
		v.BeforeCompacted, err = true, nil
	}
	return v, err
}

// view reads a part of a value as of a revision; 0 is now.
func (s *commandSender) view(at uint64, key, from string) (v *ValueExcerpt, err error) {
	t, err := s.doAt(at, "TYPE", key)
	if err != nil {
		return nil, err
	}
	v = &ValueExcerpt{Type: t.Text}
	if v.Type == "none" {
		return v, nil
	}
	if v.Size, err = s.size(at, v.Type, key); err != nil {
		return nil, err
	}
	v.From, _ = strconv.ParseInt(from, 10, 64)
	switch v.Type {
	case "string":
		return v, s.readString(at, key, v)
	case typeJSON:
		return v, s.readDocument(at, key, v)
	case typeBloom:
		r, err := s.doAt(at, "BF.INFO", key)
		v.addItems(r.List, 2)
		return v, err
	case typeVectorSet:
		return v, s.readVectorSet(at, key, v, from)
	case "hash", "set":
		return v, s.readByScan(at, key, v, from)
	case "list", "zset":
		return v, s.readByRange(at, key, v)
	case "stream":
		return v, s.readStream(at, key, v, from)
	}
	return v, nil
}

func (s *commandSender) readString(at uint64, key string, v *ValueExcerpt) error {
	read := func(n int64) (string, error) {
		r, err := s.doAt(at, "GETRANGE", key, strconv.FormatInt(v.From, 10), strconv.FormatInt(v.From+n-1, 10))
		return r.Text, err
	}
	text, err := read(textMax)
	document := v.From == 0 && v.Size <= documentMax && (strings.HasPrefix(text, "{") || strings.HasPrefix(text, "["))
	if err == nil && document && v.Size > textMax {
		text, err = read(documentMax)
	}
	if err != nil {
		return err
	}
	if end := v.From + int64(len(text)); end < v.Size {
		text = text[:runeEnd(text, len(text)-1)]
		v.Next = strconv.FormatInt(v.From+int64(len(text)), 10)
	}
	v.Text = &Excerpt{Text: BinarySafeString(text)}
	return nil
}

// readDocument reads a JSON document. No command returns a range of its text, so a very large one
// is not shown.
func (s *commandSender) readDocument(at uint64, key string, v *ValueExcerpt) error {
	if v.Size > pageBytesMax {
		return nil
	}
	r, err := s.doAt(at, "JSON.GET", key)
	v.From = max(0, min(v.From, int64(len(r.Text))))
	text := r.Text[v.From:]
	if v.Size > documentMax && len(text) > textMax {
		text = text[:runeEnd(text, textMax)]
		v.Next = strconv.FormatInt(v.From+int64(len(text)), 10)
	}
	v.Text = &Excerpt{Text: BinarySafeString(text)}
	return err
}

// pageSize returns how many elements to ask for at a time: fewer if they are large.
func (s *commandSender) pageSize(key string, size int64) int64 {
	bytes, err := s.number(0, "MEMORY", "USAGE", key)
	if err != nil {
		return elementsMax // the key does not exist any more; a broken connection fails the next command
	}
	return max(1, min(elementsMax, pageBytesMax/(bytes/max(size, 1)+1)))
}

func (s *commandSender) readByScan(at uint64, key string, v *ValueExcerpt, cursor string) error {
	if cursor == "" {
		cursor = "0"
	}
	command, width := "HSCAN", 2
	if v.Type == "set" {
		command, width = "SSCAN", 1
	}
	r, err := s.doAt(at, command, key, cursor, "COUNT", strconv.FormatInt(s.pageSize(key, v.Size), 10))
	if err != nil || len(r.List) < 2 {
		return err
	}
	v.addItems(r.List[1].List, width)
	v.From = 0
	if r.List[0].Text != "0" {
		v.Next = r.List[0].Text
	}
	return nil
}

func (s *commandSender) readByRange(at uint64, key string, v *ValueExcerpt) error {
	count := s.pageSize(key, v.Size)
	v.From = max(0, min(v.From, v.Size-1))
	args := []string{"LRANGE", key, strconv.FormatInt(v.From, 10), strconv.FormatInt(v.From+count-1, 10)}
	width := 1
	if v.Type == "zset" {
		args[0], width = "ZRANGE", 2
		args = append(args, "WITHSCORES")
	}
	r, err := s.doAt(at, args...)
	if err != nil {
		return err
	}
	v.addItems(r.List, width)
	if next := v.From + count; next < v.Size {
		v.Next = strconv.FormatInt(next, 10)
	}
	return nil
}

func (s *commandSender) readStream(at uint64, key string, v *ValueExcerpt, from string) error {
	start := "-"
	if from != "" {
		start = "(" + from
	}
	r, err := s.doAt(at, "XRANGE", key, start, "+", "COUNT", strconv.Itoa(elementsMax))
	if err != nil {
		return err
	}
	v.From = 0
	for _, e := range r.List {
		if len(e.List) == 2 {
			fields := make([]string, len(e.List[1].List))
			for i := range fields {
				fields[i] = e.List[1].List[i].Text
			}
			v.Items = append(v.Items, []*Excerpt{
				excerpt(e.List[0].Text, elementShownBytesMax), excerpt(strings.Join(fields, " "), elementShownBytesMax),
			})
		}
	}
	if len(r.List) == elementsMax {
		v.Next = r.List[elementsMax-1].List[0].Text
	}
	return nil
}

// readVectorSet reads members with their attributes. from is the lowest name of the page, in
// hexadecimal.
func (s *commandSender) readVectorSet(at uint64, key string, v *ValueExcerpt, from string) error {
	start, count := "-", s.pageSize(key, v.Size)
	if name, _ := hex.DecodeString(from); len(name) > 0 {
		start = "[" + string(name)
	}
	r, err := s.doAt(at, "VRANGE", key, start, "+", strconv.FormatInt(count+1, 10))
	v.From = 0
	if int64(len(r.List)) > count {
		r.List, v.Next = r.List[:count], hex.EncodeToString([]byte(r.List[count].Text))
	}
	for i := 0; i < len(r.List) && err == nil; i++ {
		var attributes client.Reply
		attributes, err = s.doAt(at, "VGETATTR", key, r.List[i].Text)
		v.addItems([]client.Reply{r.List[i], attributes}, 2)
	}
	return err
}

func (v *ValueExcerpt) addItems(list []client.Reply, width int) {
	for ; len(list) >= width; list = list[width:] {
		row := make([]*Excerpt, width)
		for i := range row {
			row[i] = excerpt(list[i].Text, elementShownBytesMax)
		}
		v.Items = append(v.Items, row)
	}
}
