// Package origins keeps for each revision the client that made it, the node that the client talked to, and the second. It is a part of the replicated
// state: the same revisions give the same bytes on every member.
//
// A revision takes a byte if it has another client than the one before, and nothing if it has the same. Revisions 5, 6 and 7 by deploy-bot through
// ams-1 in second 1000, 8 by web through ams-2, and 9 by deploy-bot in second 1003 are one group:
//
//	5, 1000                       what it begins with
//	new deploy-bot ams-1          revision 5; this is name 0 from here on
//	again 2                       6 and 7
//	new web ams-2                 8; name 1
//	later 3, 0                    the second is 1003; revision 9 has name 0
//
// A group has a table of names of its own, so it is dropped as a whole and nothing refers to it. It is stored in rows of a few hundred bytes, and only
// the last row is written again when the group grows.
package origins

import (
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// TextMax is how many bytes of a name are kept. Clients choose their names.
	TextMax = 64

	rowBytes   = 256
	groupBytes = 32 * rowBytes
	changeMax  = 160 // bytes that one revision adds at most

	// keptBytes of groups stay though their revisions are compacted. A key that was last changed long ago still has the version of that time. On a server
	// with few writes its client is known for months.
	keptBytes = 1 << 20
)

// groupFormat is the first byte of a group. Numbers are never reused.
const groupFormat = 1

// The rest of a group is a sequence of codes. A code below codeFar is a name that the group knows. The others are these; their numbers are varints.
const (
	codeFar   = 0xf0 // number: a name from codeFar on
	codeNew   = 0xf1 // two lengths with their texts: a name that is new in the group
	codeAgain = 0xf2 // number: this many more revisions of the same origin
	codeLater = 0xf3 // number: the next revisions were made this many seconds later
)

// Origin says where a revision comes from. A text that is not known is empty.
type Origin struct {
	Client string
	Node   string
	Second int64 // since the Unix epoch
}

// Log has the origins of all revisions, oldest first. One goroutine calls Note and Save. Nobody may read during Note.
type Log struct {
	groups []group
	bytes  int
	last   uint64 // the newest revision

	// These are of the last group, which is open.
	now   Origin // of the newest revision
	again uint64 // revisions of the same origin that are not in the group's bytes yet
	names map[string]int
	saved int // bytes that are stored

	unsaved []row // of groups that were closed since the last Save
	gone    []string
	text    []byte // a buffer
}

type group struct {
	first uint64 // its first revision
	b     []byte
}

type row struct {
	name  string
	value []byte
}

// Note adds the next revision. compacted is the oldest one that can be read.
func (l *Log) Note(revision uint64, second int64, client []byte, node string, compacted uint64) {
	if second == l.now.Second && revision == l.last+1 && string(client) == l.now.Client && node == l.now.Node {
		l.last = revision
		l.again++
		return
	}
	l.note(revision, Origin{Cut(string(client)), Cut(node), second}, compacted)
}

// Cut shortens a name to TextMax bytes. It does not cut within a character.
func Cut(text string) string {
	if len(text) <= TextMax {
		return text
	}
	end := TextMax
	for end > TextMax-utf8.UTFMax && !utf8.RuneStart(text[end]) {
		end--
	}
	return strings.Clone(text[:end])
}

func (l *Log) note(revision uint64, o Origin, compacted uint64) {
	if l.names == nil || revision != l.last+1 || o.Second < l.now.Second || len(l.open().b) > groupBytes-changeMax {
		l.begin(revision, o.Second, compacted)
	}
	g := l.open()
	before := len(g.b)
	if l.again > 0 {
		g.b = binary.AppendUvarint(append(g.b, codeAgain), l.again)
	}
	if o.Second > l.now.Second {
		g.b = binary.AppendUvarint(append(g.b, codeLater), uint64(o.Second-l.now.Second))
	}
	l.text = appendText(appendText(l.text[:0], o.Client), o.Node)
	switch code, known := l.names[string(l.text)]; {
	case !known:
		l.names[string(l.text)] = len(l.names)
		g.b = append(append(g.b, codeNew), l.text...)
	case code < codeFar:
		g.b = append(g.b, byte(code))
	default:
		g.b = binary.AppendUvarint(append(g.b, codeFar), uint64(code))
	}
	l.bytes += len(g.b) - before
	l.last, l.now, l.again = revision, o, 0
}

func (l *Log) open() *group { return &l.groups[len(l.groups)-1] }

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// begin closes the open group, and drops old ones. Every member does this at the same revision, so their bytes stay the same.
func (l *Log) begin(revision uint64, second int64, compacted uint64) {
	l.unsaved = l.rows(l.unsaved)
	old := 0
	for ; old+1 < len(l.groups) && l.bytes > keptBytes && l.groups[old+1].first <= compacted; old++ {
		l.bytes -= len(l.groups[old].b)
		l.drop(&l.groups[old])
	}
	l.groups = slices.Delete(l.groups, 0, old)
	b := append(make([]byte, 0, groupBytes), groupFormat)
	b = binary.AppendVarint(binary.AppendUvarint(b, revision), second)
	l.groups = append(l.groups, group{revision, b})
	l.bytes += len(b)
	l.now, l.again, l.names, l.saved = Origin{Second: second}, 0, map[string]int{}, 0
}

func (l *Log) drop(g *group) {
	for at := 0; at < len(g.b); at += rowBytes {
		l.gone = append(l.gone, rowName(g.first, at))
	}
}

// rows appends the rows of the open group that have to be stored.
func (l *Log) rows(list []row) []row {
	if l.names == nil {
		return list
	}
	g := l.open()
	for l.saved < len(g.b) {
		at := l.saved - l.saved%rowBytes
		l.saved = min(at+rowBytes, len(g.b))
		list = append(list, row{rowName(g.first, at), g.b[at:l.saved]})
	}
	return list
}

// Save passes on what has changed since the last call: rows that are gone, then rows to be stored. A value is good until the next Note.
func (l *Log) Save(drop func(name string), store func(name string, value []byte)) {
	if l.names == nil || len(l.unsaved) == 0 && len(l.gone) == 0 && l.saved == len(l.open().b) {
		return
	}
	for _, name := range l.gone {
		drop(name)
	}
	l.unsaved = l.rows(l.unsaved)
	for _, r := range l.unsaved {
		store(r.name, r.value)
	}
	clear(l.unsaved)
	l.gone, l.unsaved = l.gone[:0], l.unsaved[:0]
}

// Prefix is what the names of rows begin with. The revision of the group follows, and the number of the row in it.
const Prefix = "origins:"

func rowName(first uint64, at int) string {
	var name [len(Prefix) + 9]byte
	return string(append(binary.BigEndian.AppendUint64(append(name[:0], Prefix...), first), byte(at/rowBytes)))
}

// Load returns the Log whose rows were stored, given their names in order. The state ends at revision last. The rows of a backup as of an earlier revision
// may go further. Those revisions will be made again, so their origins are left out. Origins in damaged rows are lost.
func Load(names []string, values [][]byte, last uint64) *Log {
	l := &Log{last: last}
	for i, name := range names {
		if len(name) != len(Prefix)+9 {
			continue
		}
		first, number := binary.BigEndian.Uint64([]byte(name[len(Prefix):])), int(name[len(name)-1])
		if number == 0 {
			l.groups = append(l.groups, group{first: first, b: make([]byte, 0, groupBytes)})
		}
		if len(l.groups) == 0 || l.open().first != first {
			continue
		}
		if g := l.open(); len(g.b) == number*rowBytes && len(values[i]) <= rowBytes {
			g.b = append(g.b, values[i]...)
		} else {
			g.b = nil // a row is missing, so nothing is known
		}
	}
	for i := range l.groups {
		l.bytes += len(l.groups[i].b)
	}
	l.goOn()
	return l
}

// goOn makes the last group the open one again. If groups go beyond the last revision, they are cut there.
func (l *Log) goOn() {
	for len(l.groups) > 0 {
		g := *l.open()
		spans, names, ok := g.decode(nil, nil)
		if !ok {
			return // nothing is known of its revisions, and the next one begins a group
		}
		if end := spans[len(spans)-1]; end.first <= l.last {
			l.names = map[string]int{}
			for i, o := range names {
				l.names[string(appendText(appendText(nil, o.Client), o.Node))] = i
			}
			l.now = names[end.name]
			l.now.Second = end.second
			l.again, l.saved = l.last-end.first, len(g.b)
			return
		}
		l.groups = l.groups[:len(l.groups)-1]
		l.bytes -= len(g.b)
		l.drop(&g)
		if g.first <= l.last {
			l.refill(spans, names)
			return
		}
	}
}

// refill notes again what a group has up to the last revision.
func (l *Log) refill(spans []span, names []Origin) {
	last := l.last
	for i, s := range spans {
		if s.first > last {
			return
		}
		o := names[s.name]
		o.Second = s.second
		l.note(s.first, o, 0)
		l.last = last
		if i+1 < len(spans) {
			l.last = min(last, spans[i+1].first-1)
		}
		l.again = l.last - s.first
	}
}
