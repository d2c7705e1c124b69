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
	ClientName string
	NodeName   string
	UnixSecond int64 // since the Unix epoch
}

// Log has the origins of all revisions, oldest first. One goroutine calls Record and Save. Reads
// must not run concurrently with Record.
type Log struct {
	groups     []originGroup
	totalBytes int
	newestRev  uint64 // the newest revision

	// These fields describe the last group, which is open.
	newestOrigin     Origin // of the newest revision
	unencodedRepeats uint64 // revisions of the same origin that are not in the group's bytes yet
	codesByName      map[string]int
	savedBytes       int // bytes of the group that are stored

	unsavedRows []storedRow // of groups that were closed since the last Save
	droppedRows []string
	buf         []byte // a buffer
}

type originGroup struct {
	firstRev uint64 // its first revision
	encoded  []byte
}

type storedRow struct {
	name  string
	value []byte
}

// Record adds the next revision. compacted is the oldest one that can be read.
func (l *Log) Record(revision uint64, second int64, client []byte, node string, compacted uint64) {
	if second == l.newestOrigin.UnixSecond && revision == l.newestRev+1 && string(client) == l.newestOrigin.ClientName &&
		node == l.newestOrigin.NodeName {
		l.newestRev = revision
		l.unencodedRepeats++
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
	if l.codesByName == nil || revision != l.newestRev+1 || o.UnixSecond < l.newestOrigin.UnixSecond ||
		len(l.openGroup().encoded) > groupBytes-changeMax {
		l.beginGroup(revision, o.UnixSecond, compacted)
	}
	g := l.openGroup()
	before := len(g.encoded)
	if l.unencodedRepeats > 0 {
		g.encoded = binary.AppendUvarint(append(g.encoded, codeRepeat), l.unencodedRepeats)
	}
	if o.UnixSecond > l.newestOrigin.UnixSecond {
		g.encoded = binary.AppendUvarint(append(g.encoded, codeLater), uint64(o.UnixSecond-l.newestOrigin.UnixSecond))
	}
	l.buf = appendText(appendText(l.buf[:0], o.ClientName), o.NodeName)
	switch code, known := l.codesByName[string(l.buf)]; {
	case !known:
		l.codesByName[string(l.buf)] = len(l.codesByName)
		g.encoded = append(append(g.encoded, codeNew), l.buf...)
	case code < codeFar:
		g.encoded = append(g.encoded, byte(code))
	default:
		g.encoded = binary.AppendUvarint(append(g.encoded, codeFar), uint64(code))
	}
	l.totalBytes += len(g.encoded) - before
	l.newestRev = revision
	l.newestOrigin = o
	l.unencodedRepeats = 0
}

func (l *Log) openGroup() *originGroup { return &l.groups[len(l.groups)-1] }

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// beginGroup closes the open group, and drops old ones. Every member does this at the same
// revision, so their bytes stay the same.
func (l *Log) beginGroup(revision uint64, second int64, compacted uint64) {
	l.unsavedRows = l.rows(l.unsavedRows)
	old := 0
	for ; old+1 < len(l.groups) && l.totalBytes > retainedBytes && l.groups[old+1].firstRev <= compacted; old++ {
		l.totalBytes -= len(l.groups[old].encoded)
		l.drop(&l.groups[old])
	}
	l.groups = slices.Delete(l.groups, 0, old)
	b := append(make([]byte, 0, groupBytes), groupFormat)
	b = binary.AppendVarint(binary.AppendUvarint(b, revision), second)
	l.groups = append(l.groups, originGroup{revision, b})
	l.totalBytes += len(b)
	l.newestOrigin = Origin{UnixSecond: second}
	l.unencodedRepeats = 0
	l.codesByName = map[string]int{}
	l.savedBytes = 0
}

func (l *Log) drop(g *originGroup) {
	for at := 0; at < len(g.encoded); at += rowBytes {
		l.droppedRows = append(l.droppedRows, rowName(g.firstRev, at))
	}
}

// rows appends the rows of the open group that have to be stored.
func (l *Log) rows(list []storedRow) []storedRow {
	if l.codesByName == nil {
		return list
	}
	g := l.openGroup()
	for l.savedBytes < len(g.encoded) {
		at := l.savedBytes - l.savedBytes%rowBytes
		l.savedBytes = min(at+rowBytes, len(g.encoded))
		list = append(list, storedRow{rowName(g.firstRev, at), g.encoded[at:l.savedBytes]})
	}
	return list
}

// Save reports what has changed since the last call: first the rows to delete, then the rows to
// store. A value is valid until the next Record.
func (l *Log) Save(drop func(name string), store func(name string, value []byte)) {
	if l.codesByName == nil || len(l.unsavedRows) == 0 && len(l.droppedRows) == 0 && l.savedBytes == len(l.openGroup().encoded) {
		return
	}
	for _, name := range l.droppedRows {
		drop(name)
	}
	l.unsavedRows = l.rows(l.unsavedRows)
	for _, r := range l.unsavedRows {
		store(r.name, r.value)
	}
	clear(l.unsavedRows)
	l.droppedRows, l.unsavedRows = l.droppedRows[:0], l.unsavedRows[:0]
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
	l := &Log{newestRev: last}
	for i, name := range names {
		if len(name) != len(Prefix)+9 {
			continue
		}
		first, number := binary.BigEndian.Uint64([]byte(name[len(Prefix):])), int(name[len(name)-1])
		if number == 0 {
			l.groups = append(l.groups, originGroup{firstRev: first, encoded: make([]byte, 0, groupBytes)})
		}
		if len(l.groups) == 0 || l.openGroup().firstRev != first {
			continue
		}
		if g := l.openGroup(); len(g.encoded) == number*rowBytes && len(values[i]) <= rowBytes {
			g.encoded = append(g.encoded, values[i]...)
		} else {
			g.encoded = nil // a row is missing, so nothing is known
		}
	}
	for i := range l.groups {
		l.totalBytes += len(l.groups[i].encoded)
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
		if end := spans[len(spans)-1]; end.firstRev <= l.newestRev {
			l.codesByName = map[string]int{}
			for i, o := range names {
				l.codesByName[string(appendText(appendText(nil, o.ClientName), o.NodeName))] = i
			}
			l.newestOrigin = names[end.nameIndex]
			l.newestOrigin.UnixSecond = end.unixSecond
			l.unencodedRepeats, l.savedBytes = l.newestRev-end.firstRev, len(g.encoded)
			return
		}
		l.groups = l.groups[:len(l.groups)-1]
		l.totalBytes -= len(g.encoded)
		l.drop(&g)
		if g.firstRev <= l.newestRev {
			l.refill(spans, names)
			return
		}
	}
}

// refill records the origins of a decoded group again, up to the last revision.
func (l *Log) refill(spans []originSpan, names []Origin) {
	last := l.newestRev
	for i, s := range spans {
		if s.firstRev > last {
			return
		}
		o := names[s.nameIndex]
		o.UnixSecond = s.unixSecond
		l.record(s.firstRev, o, 0)
		l.newestRev = last
		if i+1 < len(spans) {
			l.newestRev = min(last, spans[i+1].firstRev-1)
		}
		l.unencodedRepeats = l.newestRev - s.firstRev
	}
}
