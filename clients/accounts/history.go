package accounts

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/edits"
	"github.com/redoubt-db/redoubt/keyspace"
)

// This file has what the group remembers about the files of its members: lists among the server's
// own lines, oldest first. All shards share those with keyspace.RevokedPrefix.
const (
	editsLine = keyspace.RevokedPrefix + "-edits" // each edit or save of a line, as NAME/VALUE/SERIAL with two digests
	filesLine = keyspace.RevokedPrefix + "-files" // each file that was applied or saved, as USERSHASH/HASH
	seenLine  = " seen"                           // the hash of each configuration that a member has applied or written
	savedLine = " saved"                          // those that members have written, up to release 0.13.0

	textsLine = keyspace.RevokedPrefix + "-texts" // record.written of the member that has last saved a change

	editsMax = 1000 // entries of editsLine, which is written as a whole: up to 40 KB
	filesMax = 100  // entries of the other lists

	joinedSuffix = "-joined" // after the hash of a configuration with which a node has joined
	savedSuffix  = "s"       // after the SERIAL of a line that a node has written
)

func (a AppliedUsers) list(line string) []string { return strings.Fields(a.space.UserLine(line)) }

// remember returns the change, if any, that adds entries to a list as its newest.
func (a AppliedUsers) remember(line string, entriesMax int, entries ...string) []keyspace.User {
	entries = entries[max(0, len(entries)-entriesMax):]
	list := append(slices.DeleteFunc(a.list(line), func(old string) bool { return slices.Contains(entries, old) }), entries...)
	if text := strings.Join(list[max(0, len(list)-entriesMax):], " "); text != a.space.UserLine(line) {
		return []keyspace.User{{Name: line, ACLLine: text}}
	}
	return nil
}

func (a AppliedUsers) hasSeen(g *configuration) bool {
	seen, hash := a.list(seenLine), g.hash()
	return slices.Contains(seen, hash) || slices.Contains(seen, hash+joinedSuffix)
}

// hasHadPeers reports whether there have been other members or shards.
func (a AppliedUsers) hasHadPeers() bool {
	return a.space.UserLine(MembersUser) != "" && a.space.UserLine(singleNodeLine) == "" || a.space.UserLine(keyspace.ShardsUser) != ""
}

// all returns the users that the state has.
func (a AppliedUsers) all() (list []*acl.User) {
	lines, _ := a.space.Users()
	for _, line := range lines {
		if user := a.User(line.Name); user != nil {
			list = append(list, user)
		}
	}
	return list
}

// compare compares a configuration with a node's record. history is the text of editsLine.
func compare(last record, g *configuration, history string) edits.Comparison {
	c := edits.Comparison{Last: maps.Clone(last.lines), Now: g.values(), History: map[string][]edits.Edit{},
		IsReplaced: len(last.written) > 0 && len(last.writtenIn(g)) == 0}
	names := map[string]string{}
	for _, name := range c.Changed() {
		names[edits.Digest(name)] = name
	}
	entries := strings.Fields(history)
	knownCount := slices.Index(entries, last.lastEdit) + 1
	for i, entry := range entries {
		parts := strings.Split(entry, "/")
		name, isChanged := names[parts[0]]
		if !isChanged || len(parts) != 3 {
			continue
		}
		c.History[name] = append(c.History[name], edits.Edit{ID: parts[2], Digest: parts[1]})
		if line := c.Last.Line(name); i < knownCount && parts[1] == edits.Digest(line.Value) {
			line.HadEdit = parts[2]
			c.Last[name] = line
		}
	}
	return c
}

func (a AppliedUsers) compare(last record, g *configuration) edits.Comparison {
	return compare(last, g, a.space.UserLine(editsLine))
}

// recordEdits returns the change that makes some lines the group's last edits. suffix is
// savedSuffix, or empty.
func (a AppliedUsers) recordEdits(c edits.Comparison, names []string, suffix string) []keyspace.User {
	var entries []string
	for _, name := range names {
		entries = append(entries, fmt.Sprint(edits.Digest(name), "/", edits.Digest(c.Value(name)), "/", a.space.UsersSerial(), suffix))
	}
	return a.remember(editsLine, editsMax, entries...)
}

// isSavedLine reports whether the group last got the value of a line from a node that wrote it.
func isSavedLine(c edits.Comparison, name string) bool {
	digest := edits.Digest(c.Value(name))
	for _, e := range slices.Backward(c.History[name]) {
		if e.Digest == digest {
			return strings.HasSuffix(e.ID, savedSuffix)
		}
	}
	return false
}
