package accounts

import (
	"errors"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/keyspace"
)

// Operators replace a mounted file and run ACL LOAD on each member, where the new file may not have
// arrived yet. In Redis that affects one server. Here it would bring revoked passwords back for the
// whole cluster, so ACL LOAD tells a rollback from an old copy, as a startup does:
//
//	member 1: A -> B, ACL LOAD    applied
//	member 2: A,      ACL LOAD    refused: B has replaced A, and this member has not read B
//	member 1: B,      ACL LOAD    applied: it undoes the commands since B
//	member 1: B -> A, ACL LOAD    applied: a rollback
//
// A file that ACL SAVE has written replaces the others too.

var errOutdatedFile = errors.New("this member's aclfile is out of date: the group has loaded or saved a newer file since, so " +
	"nothing was changed. Run ACL LOAD again when this member has the newer file. To roll back, load the older file on a member " +
	"that has had the newer one")

// isOutdated reports whether a file is an old copy. lastRead is what this member last read or
// wrote. A single node has no other files to agree with.
func (u *Users) isOutdated(now AppliedUsers, file, lastRead *configuration) bool {
	files, seen := now.list(filesLine), now.list(seenLine)
	if !now.hasHadPeers() || len(files) == 0 {
		return false
	}
	wasInForce := func(g *configuration) bool {
		return slices.ContainsFunc(files, func(entry string) bool { return strings.HasPrefix(entry, g.usersHash()+"/") })
	}
	isKnown := func(g *configuration) bool { return wasInForce(g) || now.hasSeen(g) }
	isNewest := func(g *configuration) bool {
		since := slices.Index(seen, g.hash()+joinedSuffix) // a joining node has brought it, and no other file was applied since
		isApplied := func(hash string) bool { return !strings.HasSuffix(hash, joinedSuffix) }
		return now.isNewestFile(g) || since >= 0 && !wasInForce(g) && !slices.ContainsFunc(seen[since:], isApplied)
	}
	// acl-pubsub-default may have changed since the group got a file.
	holds := func(g *configuration, test func(*configuration) bool) bool {
		other := g.source
		other.allChannels = !other.allChannels
		reading, _ := u.parse(other)
		return test(g) || test(reading)
	}
	return (file.aclFile == lastRead.aclFile || holds(file, isKnown)) && !holds(file, isNewest) && !holds(lastRead, isNewest)
}

func (a AppliedUsers) isNewestFile(g *configuration) bool {
	files := a.list(filesLine)
	return len(files) > 0 && slices.Contains(strings.Split(files[len(files)-1], "/"), g.usersHash())
}

// recordFile returns the lines that make a file the newest.
func (a AppliedUsers) recordFile(g *configuration) []keyspace.User {
	lines := a.remember(seenLine, filesMax, g.hash())
	if g.users == nil || a.isNewestFile(g) {
		return lines
	}
	return append(lines, a.remember(filesLine, filesMax, g.usersHash()+"/"+g.hash())...)
}
