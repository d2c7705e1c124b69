package console

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/internal/client"
)

// Limits of values.
const (
	pastMax      = 1_000_000 // elements of the largest collection whose past is shown, since the store may have to rebuild it for that
	elementsMax  = 100       // at a time
	elementMax   = 400       // bytes that are shown of an element
	textMax      = 4096      // bytes that are shown of a string at a time
	documentMax  = 100_000   // bytes of a string that may be JSON, which is shown as a whole
	elementBytes = 2 << 20   // that a page of elements may take, if all are as large as the average
	downloadStep = 8 << 20
)

type valueQuestion struct {
	DB   int    `json:"db"`
	Key  Text   `json:"key"`
	At   string `json:"at"`   // the revision of a write: its value, and the one before it; "" is now
	From string `json:"from"` // a place in the value: an offset, or where a scan goes on
}

// Value is the value of a key behind a write, and the one before it.
type Value struct {
	Oldest string `json:"oldest,omitempty"` // set if the write is compacted: After is as of this revision, the oldest that can be read
	Stale  bool   `json:"stale,omitempty"`  // there is no quorum
	After  *View  `json:"after"`
	Before *View  `json:"before,omitempty"`
	Gone   bool   `json:"gone,omitempty"`  // the previous value is compacted
	Large  bool   `json:"large,omitempty"` // too large to be shown as it was
}

// View is a part of a value.
type View struct {
	Type  string     `json:"type"`
	Size  int64      `json:"size"`            // of all of it, in bytes or elements
	Text  *Piece     `json:"text,omitempty"`  // of a string
	Items [][]*Piece `json:"items,omitempty"` // of a collection: names and values
	From  int64      `json:"from"`            // place of the first byte or item
	Next  string     `json:"next,omitempty"`  // there is more
}

func (c visit) value(ctx context.Context, q valueQuestion) (any, error) {
	at, err := revision(q.At)
	if err != nil {
		return nil, err
	}
	a, err := c.open(ctx, q.DB)
	if err != nil {
		return nil, err
	}
	defer a.close()
	key := string(q.Key)
	now := &Key{}
	if err := a.describe(now, key); err != nil {
		return nil, err
	}
	if at > 0 && now.Large {
		return &Value{Large: true}, nil
	}
	v := &Value{Stale: a.stale}
	if at > 0 && at < a.compacted {
		at, v.Oldest = a.compacted, strconv.FormatUint(a.compacted, 10)
	}
	if v.After, err = a.view(at, key, q.From); err != nil || at <= 1 {
		return v, err
	}
	if v.Before, err = a.view(at-1, key, q.From); client.Refused(err) {
		v.Gone, err = true, nil
	}
	return v, err
}

// view reads a part of a value as of a revision; 0 is now.
func (a *asker) view(at uint64, key, from string) (v *View, err error) {
	t, err := a.at(at, "TYPE", key)
	if err != nil {
		return nil, err
	}
	v = &View{Type: t.Text}
	if v.Type == "none" {
		return v, nil
	}
	if v.Size, err = a.size(at, v.Type, key); err != nil {
		return nil, err
	}
	v.From, _ = strconv.ParseInt(from, 10, 64)
	switch v.Type {
	case "string":
		return v, a.text(at, key, v)
	case "hash", "set":
		return v, a.scanned(at, key, v, from)
	case "list", "zset":
		return v, a.ranged(at, key, v)
	case "stream":
		return v, a.entries(at, key, v, from)
	}
	return v, nil
}

func (a *asker) text(at uint64, key string, v *View) error {
	read := func(n int64) (string, error) {
		r, err := a.at(at, "GETRANGE", key, strconv.FormatInt(v.From, 10), strconv.FormatInt(v.From+n-1, 10))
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
	v.Text = &Piece{Text: Text(text)}
	return nil
}

// count returns how many elements to ask for at a time: fewer if they are large.
func (a *asker) count(key string, size int64) int64 {
	bytes, err := a.number(0, "MEMORY", "USAGE", key)
	if err != nil {
		return elementsMax // the key does not exist any more; a broken connection fails the next command
	}
	return max(1, min(elementsMax, elementBytes/(bytes/max(size, 1)+1)))
}

func (a *asker) scanned(at uint64, key string, v *View, cursor string) error {
	if cursor == "" {
		cursor = "0"
	}
	command, width := "HSCAN", 2
	if v.Type == "set" {
		command, width = "SSCAN", 1
	}
	r, err := a.at(at, command, key, cursor, "COUNT", strconv.FormatInt(a.count(key, v.Size), 10))
	if err != nil || len(r.List) < 2 {
		return err
	}
	v.items(r.List[1].List, width)
	if v.From = 0; r.List[0].Text != "0" {
		v.Next = r.List[0].Text
	}
	return nil
}

func (a *asker) ranged(at uint64, key string, v *View) error {
	count := a.count(key, v.Size)
	v.From = max(0, min(v.From, v.Size-1))
	args := []string{"LRANGE", key, strconv.FormatInt(v.From, 10), strconv.FormatInt(v.From+count-1, 10)}
	width := 1
	if v.Type == "zset" {
		args[0], width = "ZRANGE", 2
		args = append(args, "WITHSCORES")
	}
	r, err := a.at(at, args...)
	if err != nil {
		return err
	}
	v.items(r.List, width)
	if next := v.From + count; next < v.Size {
		v.Next = strconv.FormatInt(next, 10)
	}
	return nil
}

func (a *asker) entries(at uint64, key string, v *View, from string) error {
	start := "-"
	if from != "" {
		start = "(" + from
	}
	r, err := a.at(at, "XRANGE", key, start, "+", "COUNT", strconv.Itoa(elementsMax))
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
			v.Items = append(v.Items, []*Piece{piece(e.List[0].Text, elementMax), piece(strings.Join(fields, " "), elementMax)})
		}
	}
	if len(r.List) == elementsMax {
		v.Next = r.List[elementsMax-1].List[0].Text
	}
	return nil
}

func (v *View) items(list []client.Reply, width int) {
	for ; len(list) >= width; list = list[width:] {
		row := make([]*Piece, width)
		for i := range row {
			row[i] = piece(list[i].Text, elementMax)
		}
		v.Items = append(v.Items, row)
	}
}

// download sends a string as a file. The browser asks by a form, whose field q is the question in JSON.
func (c visit) download(ctx context.Context, w http.ResponseWriter, asked []byte) {
	form, err := url.ParseQuery(string(asked))
	if err != nil {
		http.Error(w, "no question", http.StatusBadRequest)
		return
	}
	var a *database
	q, at, err := readDownload(form.Get("q"))
	if err == nil {
		a, err = c.open(ctx, q.DB)
	}
	if err != nil {
		http.Error(w, plain(err), http.StatusBadRequest)
		return
	}
	defer a.close()
	size, err := a.number(at, "STRLEN", string(q.Key))
	if err == nil { // the user may be allowed to ask for the length alone
		_, err = a.at(at, "GETRANGE", string(q.Key), "0", "0")
	}
	if err != nil {
		http.Error(w, plain(err), http.StatusConflict)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", `attachment; filename="value.bin"`)
	h.Set("Content-Length", strconv.FormatInt(size, 10))
	for from := int64(0); from < size; from += downloadStep {
		part, err := a.at(at, "GETRANGE", string(q.Key), strconv.FormatInt(from, 10), strconv.FormatInt(min(from+downloadStep, size)-1, 10))
		if err == nil {
			_, err = w.Write([]byte(part.Text))
		}
		if err != nil {
			c.log.Debug("a download from the console ended early", "err", err)
			panic(http.ErrAbortHandler) // so that the browser notices that the file is not whole
		}
	}
}

// readDownload reads the same question as value, from JSON.
func readDownload(text string) (q valueQuestion, at uint64, err error) {
	if err := json.Unmarshal([]byte(text), &q); err != nil {
		return q, 0, fault{http.StatusBadRequest, "no question"}
	}
	at, err = revision(q.At)
	return q, at, err
}
