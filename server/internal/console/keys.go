package console

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Limits of the list of keys.
const (
	scanStep    = "1000" // keys that one SCAN looks at: about 2 ms
	scannedMax  = 100_000
	scanTimeMax = time.Second
	foundMax    = 20_000 // names that are held at a time
	listedMax   = 300    // lines of the list
	prefixLeast = 20     // keys with the same prefix that become one line
	nameMax     = 300    // bytes of a name that are shown in the list
)

// keysQuestion asks for names. An empty Find is all.
type keysQuestion struct {
	DB     int    `json:"db"`
	Find   Text   `json:"find"`
	At     string `json:"at"`     // a revision, or "" for now
	Ago    int64  `json:"ago"`    // seconds, in place of At
	Cursor string `json:"cursor"` // where to go on
}

// Keys is the list on the second screen.
type Keys struct {
	At     string    `json:"at"`
	Exact  *KeyLine  `json:"exact,omitempty"`
	Lines  []KeyLine `json:"lines"`
	More   int       `json:"more"`             // lines that are left out
	Looked int       `json:"looked"`           // keys that were looked at
	Total  int64     `json:"total"`            // -1 if the user may not count keys
	Stale  bool      `json:"stale,omitempty"`  // there is no quorum
	NoList string    `json:"nolist,omitempty"` // why the user gets no list
	Cursor string    `json:"cursor,omitempty"` // set if there are more keys to look at
}

// KeyLine is a key, or the keys that begin alike.
type KeyLine struct {
	Name  *Piece `json:"name"`
	Type  string `json:"type,omitempty"`
	Count int    `json:"count,omitempty"` // of keys that begin with Name
}

// revision reads one from a question; "" is now.
func revision(text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	rev, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fault{400, "that is no revision"}
	}
	return rev, nil
}

func (c visit) keys(ctx context.Context, q keysQuestion) (any, error) {
	at, err := revision(q.At)
	if err != nil {
		return nil, err
	}
	if q.Ago > 0 {
		if at = c.node.RevisionAt(time.Now().Unix() - q.Ago); at == 0 {
			return nil, fault{200, "This node does not know the revision of that moment. It keeps times for as long as the history."}
		}
	}
	a, err := c.open(ctx, q.DB)
	if err != nil {
		return nil, err
	}
	defer a.close()
	answer := &Keys{Total: a.total, Stale: a.stale, NoList: c.lacks("scan", "type")}
	if at > 0 {
		answer.At = strconv.FormatUint(at, 10)
	}
	if q.Find != "" && q.Cursor == "" && c.may("type", string(q.Find)) {
		if answer.Exact, err = a.exact(at, string(q.Find), c.may("history", string(q.Find))); err != nil {
			return nil, err
		}
	}
	if answer.NoList != "" {
		return answer, nil
	}
	names, err := a.scan(at, pattern(string(q.Find)), q.Cursor, answer)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !c.may("type", name) })
	answer.Lines = gather(names, literal(string(q.Find)))
	if n := len(answer.Lines) - listedMax; n > 0 {
		answer.Lines, answer.More = answer.Lines[:listedMax], n
	}
	for i := range answer.Lines {
		l := &answer.Lines[i]
		if l.Count > 0 || l.Name.Size > 0 {
			continue
		}
		t, err := a.at(at, "TYPE", string(l.Name.Text))
		if err != nil {
			return nil, err
		}
		l.Type = t.Text
	}
	return answer, nil
}

// exact finds the key of that very name. With deleted, it also finds one that only the history has.
func (a *asker) exact(at uint64, name string, deleted bool) (*KeyLine, error) {
	t, err := a.at(at, "TYPE", name)
	if err != nil {
		return nil, err
	}
	if t.Text != "none" {
		return &KeyLine{Name: piece(name, nameMax), Type: t.Text}, nil
	}
	if !deleted {
		return nil, nil
	}
	last, err := a.do("HISTORY", name, "REV", "COUNT", "1")
	if err != nil || len(last.List) == 0 {
		return nil, err
	}
	return &KeyLine{Name: piece(name, nameMax), Type: "deleted"}, nil
}

// scan returns the names that match, and notes in the answer how far it came.
func (a *asker) scan(at uint64, match, cursor string, answer *Keys) (names []string, err error) {
	if cursor == "" {
		cursor = "0"
	}
	step, _ := strconv.Atoi(scanStep)
	for began := time.Now(); ; {
		r, err := a.at(at, "SCAN", cursor, "MATCH", match, "COUNT", scanStep)
		if err != nil {
			return nil, err
		}
		if len(r.List) != 2 {
			return nil, fault{200, "SCAN gave no list"}
		}
		for _, name := range r.List[1].List {
			names = append(names, name.Text)
		}
		answer.Looked += step
		if cursor = r.List[0].Text; cursor == "0" {
			return names, nil
		}
		if answer.Looked >= scannedMax || len(names) >= foundMax || time.Since(began) > scanTimeMax {
			answer.Cursor = cursor
			return names, nil
		}
	}
}

const globs = `*?[\`

// pattern is what SCAN matches: a word without signs of a pattern is the beginning of a name.
func pattern(find string) string {
	if strings.ContainsAny(find, globs) {
		return find
	}
	return find + "*"
}

// literal returns the beginning that all matching names share.
func literal(find string) string {
	if end := strings.IndexAny(find, globs); end >= 0 {
		return find[:end]
	}
	return find
}

// gather sorts names, and makes one line of many names that share a prefix. The prefix ends at the first colon behind the beginning.
func gather(names []string, beginning string) []KeyLine {
	slices.Sort(names)
	names = slices.Compact(names) // SCAN may return a key twice
	prefix := func(name string) string {
		if !strings.HasPrefix(name, beginning) {
			return ""
		}
		colon := strings.IndexByte(name[len(beginning):], ':')
		if colon < 0 {
			return ""
		}
		return name[:len(beginning)+colon+1]
	}
	var lines []KeyLine
	for i := 0; i < len(names); {
		p, end := prefix(names[i]), i+1
		if p != "" {
			for end < len(names) && strings.HasPrefix(names[end], p) {
				end++
			}
		}
		if end-i >= prefixLeast && len(p) <= nameMax {
			lines = append(lines, KeyLine{Name: piece(p, nameMax), Count: end - i})
			i = end
			continue
		}
		for ; i < end; i++ {
			lines = append(lines, KeyLine{Name: piece(names[i], nameMax)})
		}
	}
	return lines
}
