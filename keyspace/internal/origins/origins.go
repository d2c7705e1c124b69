// Package origins records for each revision the client that created it, the node that the client
// was connected to, and the second. It is part of the replicated state: the same revisions give the
// same bytes on every member.
//
// A revision takes one byte if its client differs from that of the previous revision, and nothing
// otherwise. Revisions 5, 6 and 7 by deploy-bot through ams-1 in second 1000, 8 by web through
// ams-2, and 9 by deploy-bot in second 1003 are one group:
//
//	5, 1000                       the header
//	new deploy-bot ams-1          revision 5; this is name 0 from here on
//	repeat 2                      6 and 7
//	new web ams-2                 8; name 1
//	later 3, 0                    the second is 1003; revision 9 has name 0
//
// Each group has its own table of names, so nothing refers to it and it can be dropped as a whole.
// It is stored in rows of a few hundred bytes, and only the last row is rewritten when the group
// grows.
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

	// retainedBytes is the size of the groups that are retained even though their revisions are
	// compacted. A key that was last changed long ago still has the version from that time, and on
	// a server with few writes its client stays known for months.
	retainedBytes = 1 << 20
)

// groupFormat is the first byte of a group. Numbers are never reused.
const groupFormat = 1

// The rest of a group is a sequence of codes. A code below codeFar is the index of a name that the
// group already has. The other codes are listed here; their numbers are varints.
const (
	codeFar    = 0xf0 // number: a name whose index is codeFar or higher
	codeNew    = 0xf1 // two lengths with their texts: a name that is new in the group
	codeRepeat = 0xf2 // number: this many more revisions of the same origin
	codeLater  = 0xf3 // number: the next revisions were made this many seconds later
)

// Origin says where a revision comes from. A text that is not known is empty.
type Origin struct {
	Client string
	Node   string
	Second int64 // since the Unix epoch
}

// Log has the origins of all revisions, oldest first. One goroutine calls Record and Save. Reads
// must not run concurrently with Record.
type Log struct {
	groups []group
	bytes  int
	last   uint64 // the newest revision

	// These fields describe the last group, which is open.
	current    Origin // of the newest revision
	repeats    uint64 // revisions of the same origin that are not in the group's bytes yet
	names      map[string]int
	savedBytes int // bytes of the group that are stored

	unsaved     []row // of groups that were closed since the last Save
	droppedRows []string
	buf         []byte // a buffer
}

type group struct {
	first uint64 // its first revision
	b     []byte
}

type row struct {
	name  string
	value []byte
}

// Record adds the next revision. compacted is the oldest one that can be read.
func (l *Log) Record(revision uint64, second int64, client []byte, node string, compacted uint64) {
	if second == l.current.Second && revision == l.last+1 && string(client) == l.current.Client && node == l.current.Node {
		l.last = revision
		l.repeats++
		return
	}
	l.record(revision, Origin{Truncate(string(client)), Truncate(node), second}, compacted)
}

// Truncate shortens a name to TextMax bytes. It does not split a UTF-8 character.
func Truncate(text string) string {
	if len(text) <= TextMax {
		return text
	}
	end := TextMax
	for end > TextMax-utf8.UTFMax && !utf8.RuneStart(text[end]) {
		end--
	}
	return strings.Clone(text[:end])
}

func (l *Log) record(revision uint64, o Origin, compacted uint64) {
	if l.names == nil || revision != l.last+1 || o.Second < l.current.Second || len(l.openGroup().b) > groupBytes-changeMax {
		l.beginGroup(revision, o.Second, compacted)
	}
	g := l.openGroup()
	before := len(g.b)
	if l.repeats > 0 {
		g.b = binary.AppendUvarint(append(g.b, codeRepeat), l.repeats)
	}
	if o.Second > l.current.Second {
		g.b = binary.AppendUvarint(append(g.b, codeLater), uint64(o.Second-l.current.Second))
	}
	l.buf = appendText(appendText(l.buf[:0], o.Client), o.Node)
	switch code, known := l.names[string(l.buf)]; {
	case !known:
		l.names[string(l.buf)] = len(l.names)
		g.b = append(append(g.b, codeNew), l.buf...)
	case code < codeFar:
		g.b = append(g.b, byte(code))
	default:
		g.b = binary.AppendUvarint(append(g.b, codeFar), uint64(code))
	}
	l.bytes += len(g.b) - before
	l.last, l.current, l.repeats = revision, o, 0
}

func (l *Log) openGroup() *group { return &l.groups[len(l.groups)-1] }

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// beginGroup closes the open group, and drops old ones. Every member does this at the same
// revision, so their bytes stay the same.
func (l *Log) beginGroup(revision uint64, second int64, compacted uint64) {
	l.unsaved = l.rows(l.unsaved)
	old := 0
	for ; old+1 < len(l.groups) && l.bytes > retainedBytes && l.groups[old+1].first <= compacted; old++ {
		l.bytes -= len(l.groups[old].b)
		l.drop(&l.groups[old])
	}
	l.groups = slices.Delete(l.groups, 0, old)
	b := append(make([]byte, 0, groupBytes), groupFormat)
	b = binary.AppendVarint(binary.AppendUvarint(b, revision), second)
	l.groups = append(l.groups, group{revision, b})
	l.bytes += len(b)
	l.current, l.repeats, l.names, l.savedBytes = Origin{Second: second}, 0, map[string]int{}, 0
}

func (l *Log) drop(g *group) {
	for at := 0; at < len(g.b); at += rowBytes {
		l.droppedRows = append(l.droppedRows, rowName(g.first, at))
	}
}

// rows appends the rows of the open group that have to be stored.
func (l *Log) rows(list []row) []row {
	if l.names == nil {
		return list
	}
	g := l.openGroup()
	for l.savedBytes < len(g.b) {
		at := l.savedBytes - l.savedBytes%rowBytes
		l.savedBytes = min(at+rowBytes, len(g.b))
		list = append(list, row{rowName(g.first, at), g.b[at:l.savedBytes]})
	}
	return list
}

// Save reports what has changed since the last call: first the rows to delete, then the rows to
// store. A value is valid until the next Record.
func (l *Log) Save(drop func(name string), store func(name string, value []byte)) {
	if l.names == nil || len(l.unsaved) == 0 && len(l.droppedRows) == 0 && l.savedBytes == len(l.openGroup().b) {
		return
	}
	for _, name := range l.droppedRows {
		drop(name)
	}
	l.unsaved = l.rows(l.unsaved)
	for _, r := range l.unsaved {
		store(r.name, r.value)
	}
	clear(l.unsaved)
	l.droppedRows, l.unsaved = l.droppedRows[:0], l.unsaved[:0]
}

// Prefix is what the names of rows begin with. The revision of the group follows, and the number of
// the row in it.
const Prefix = "origins:"

func rowName(first uint64, at int) string {
	var name [len(Prefix) + 9]byte
	return string(append(binary.BigEndian.AppendUint64(append(name[:0], Prefix...), first), byte(at/rowBytes)))
}

// Load returns the Log whose rows were stored, given their names in order. The state ends at
// revision last. The rows of a backup as of an earlier revision may go further. Those revisions
// will be made again, so their origins are left out. Origins in damaged rows are lost.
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
		if len(l.groups) == 0 || l.openGroup().first != first {
			continue
		}
		if g := l.openGroup(); len(g.b) == number*rowBytes && len(values[i]) <= rowBytes {
			g.b = append(g.b, values[i]...)
		} else {
			g.b = nil // a row is missing, so nothing is known
		}
	}
	for i := range l.groups {
		l.bytes += len(l.groups[i].b)
	}
	l.reopenLastGroup()
	return l
}

// reopenLastGroup makes the last group the open one again. Groups that extend beyond the last
// revision are truncated.
func (l *Log) reopenLastGroup() {
	for len(l.groups) > 0 {
		g := *l.openGroup()
		spans, names, ok := g.decode(nil, nil)
		if !ok {
			return // the origins of its revisions are lost, and the next revision starts a new group
		}
		if end := spans[len(spans)-1]; end.first <= l.last {
			l.names = map[string]int{}
			for i, o := range names {
				l.names[string(appendText(appendText(nil, o.Client), o.Node))] = i
			}
			l.current = names[end.name]
			l.current.Second = end.second
			l.repeats, l.savedBytes = l.last-end.first, len(g.b)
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

// refill records the origins of a decoded group again, up to the last revision.
func (l *Log) refill(spans []span, names []Origin) {
	last := l.last
	for i, s := range spans {
		if s.first > last {
			return
		}
		o := names[s.name]
		o.Second = s.second
		l.record(s.first, o, 0)
		l.last = last
		if i+1 < len(spans) {
			l.last = min(last, spans[i+1].first-1)
		}
		l.repeats = l.last - s.first
	}
}
