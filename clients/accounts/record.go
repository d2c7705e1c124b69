package accounts

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/edits"
	"github.com/redoubt-db/redoubt/internal/textfile"
)

// record is what a node remembers about the users of its configuration.
type record struct {
	lines edits.Record // nil if it is not known

	// written has the digests of the texts that this node has put into the file. An operator who
	// edits that file leaves some of them, and a template that replaces it leaves none.
	written []string

	// lastEdit was the newest entry of editsLine when the node last read or wrote all lines.
	lastEdit string
}

func (r record) encode() string {
	var text strings.Builder
	text.WriteString(r.lastEdit + "," + strings.Join(r.written, " ") + "\n")
	for _, name := range slices.Sorted(maps.Keys(r.lines)) {
		line := r.lines[name]
		fmt.Fprintf(&text, "%q %q %q %q\n", name, line.Value, line.Original, line.HadEdit)
	}
	return text.String()
}

func decodeRecord(text string) record {
	head, lines, isKnown := strings.Cut(text, "\n")
	lastEdit, written, _ := strings.Cut(head, ",")
	r := record{lines: edits.Record{}, written: strings.Fields(written), lastEdit: lastEdit}
	for text := range strings.Lines(lines) {
		var name string
		var line edits.Line
		_, err := fmt.Sscanf(text, "%q %q %q %q", &name, &line.Value, &line.Original, &line.HadEdit)
		r.lines[name], isKnown = line, isKnown && err == nil
	}
	if !isKnown {
		return record{}
	}
	return r
}

// texts returns the digests of the lines that define users.
func (g *configuration) texts() map[string]bool {
	digests := map[string]bool{}
	text, _ := textfile.Decode(g.aclFile) // parse has reported the error
	for line := range strings.Lines(text) {
		digests[edits.Digest(strings.TrimSpace(line))] = true
	}
	for _, words := range g.lines {
		digests[edits.Digest("user "+strings.Join(words, " "))] = true
	}
	return digests
}

// textsByUser returns the same digests by the names of the users.
func (g *configuration) textsByUser() map[string]string {
	digests := map[string]string{}
	text, _ := textfile.Decode(g.aclFile) // parse has reported the error
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "user" {
			digests[words[1]] = edits.Digest(strings.TrimSpace(line))
		}
	}
	for _, words := range g.lines {
		digests[words[0]] = edits.Digest("user " + strings.Join(words, " "))
	}
	return digests
}

// writtenIn returns those of r.written that a configuration still has.
func (r record) writtenIn(g *configuration) []string {
	texts := g.texts()
	return slices.DeleteFunc(slices.Clone(r.written), func(digest string) bool { return !texts[digest] })
}

// selection says which lines a command reads or writes. The users and requirepass may be in two
// files, and the node's copy of the other one may be outdated.
type selection uint8

const (
	onlyUsers selection = 1 << iota
	onlyPassword
	allLines = onlyUsers | onlyPassword
)

func (s selection) changedIn(c edits.Comparison) []string {
	return slices.DeleteFunc(c.Changed(), func(name string) bool { return s != allLines && (name == passwordLine) != (s == onlyPassword) })
}

// afterRead returns the record of a node that has read a configuration.
func (r record) afterRead(g *configuration, history string, accessed selection) record {
	c := compare(r, g, history)
	return newRecord(c.Read(accessed.changedIn(c)), r.writtenIn(g), history)
}

// newRecord leaves out the users without a line, for which lastEdit says enough.
func newRecord(lines edits.Record, written []string, history string) record {
	maps.DeleteFunc(lines, func(_ string, line edits.Line) bool {
		return line.Value == edits.Missing && line.Original == edits.Missing
	})
	return record{lines: lines, written: written, lastEdit: history[strings.LastIndexByte(history, ' ')+1:]}
}

// afterWrite returns the record of a node that has replaced one configuration by another.
func (r record) afterWrite(before, g *configuration, history string, accessed selection) record {
	c, written, old := compare(r, g, history), g.texts(), before.texts()
	for _, digest := range r.written {
		delete(old, digest)
	}
	maps.DeleteFunc(written, func(digest string, _ bool) bool { return old[digest] })
	return newRecord(c.Written(accessed.changedIn(c)), slices.Sorted(maps.Keys(written)), history)
}

// withSavedLines completes the record of a joining node, whose files ACL SAVE or CONFIG REWRITE may
// have written. It takes a line for written if the group says so, and it still has that notation.
// savedTexts is the list in textsLine.
func (r record) withSavedLines(g *configuration, history string, savedTexts []string) record {
	c, texts := compare(record{lines: edits.Record{}}, g, history), g.textsByUser()
	r.lines, r.written = maps.Clone(r.lines), nil
	for _, user := range g.users {
		text := user.String()
		if g.path == "" {
			text = strings.Join(user.Words(), " ")
		}
		line, isRecorded := r.lines[user.Name]
		switch digest := texts[user.Name]; {
		case !isRecorded || digest != edits.Digest("user "+text) && !slices.Contains(savedTexts, digest):
		case isSavedLine(c, user.Name):
			line.Original = edits.Missing
			r.lines[user.Name], r.written = line, append(r.written, digest)
		case slices.Contains(savedTexts, digest): // only its notation has changed
			r.written = append(r.written, digest)
		}
	}
	return r
}

// lastRecord returns the record of a startup. Without one, it tells what the configuration was from
// the hashes that releases up to 0.13.0 have kept, and from what the group has seen.
func (a AppliedUsers) lastRecord(s Startup, g *configuration) record {
	if r := decodeRecord(s.Record); r.lines != nil {
		return r
	}
	empty, users := record{lines: edits.Record{}}, a.all()
	hashes := strings.Split(s.Hashes, ",") // of the configuration, of its users' text, and of requirepass
	switch isNew := len(users)+len(a.list(seenLine)) == 0 || !s.IsRestart && !a.hasSeen(g); {
	case isNew && s.IsAlone && g.users != nil: // on a restored directory, the file replaces the users of the backup
		hasNoLine := func(user *acl.User) bool { return isDefault(user) && !slices.ContainsFunc(g.users, isDefault) }
		return empty.afterRead(&configuration{users: slices.DeleteFunc(users, hasNoLine)}, a.space.UserLine(editsLine), allLines)
	case isNew:
		return empty
	case len(hashes) < 3, !s.isSingleNode(a) && a.hasSeen(g) && hashes[0] != g.hash():
		return empty.afterRead(g, "", allLines)
	}
	last, wasSaved := *g, !s.isSingleNode(a) && slices.Contains(a.list(savedLine), hashes[0])
	if !strings.HasPrefix(hashes[2], (&configuration{source: g.source}).hash()) {
		last.password = ""
	}
	if hashes[1] != edits.Digest(fmt.Sprintf("%q %q", g.aclFile, g.lines)) && hashes[0] != g.hash() {
		hadAllLines, now := hashes[0] == hashOf(users) && !wasSaved, g.values()
		hadNoLine := func(user *acl.User) bool { return now[user.Name] == "" && (!hadAllLines || isDefault(user)) }
		last.users = slices.DeleteFunc(users, hadNoLine)
	} else if wasSaved {
		return empty.afterWrite(&configuration{}, &last, "", allLines)
	}
	return empty.afterRead(&last, "", allLines)
}
