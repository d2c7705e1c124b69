package accounts

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/edits"
	"github.com/redoubt-db/redoubt/keyspace"
)

// This file has the commands that read or write the users of the configuration. Each records the
// result, so that the next startup can tell whether an operator has edited it.

// fileState is what the node last read from its configuration or wrote to it.
type fileState struct {
	mu        sync.Mutex // held while a file is written
	read      *configuration
	record    record   // without lines until the startup has applied its edits
	lastNames []string // of the lines at the last startup
}

func (f *fileState) lastRead() *configuration {
	g, _ := f.current()
	return g
}

func (f *fileState) current() (*configuration, record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.read, f.record
}

// setRecord needs fileState.mu.
func (u *Users) setRecord(r record) {
	u.files.record = r
	u.startup.Save(r.encode())
}

// accessFiles calls a function that reads or writes a file, and changes the source in the same way.
func (u *Users) accessFiles(accessed selection, isWrite bool, access func(*source) error) error {
	f := &u.files
	f.mu.Lock()
	defer f.mu.Unlock()
	src := f.read.source
	if err := access(&src); err != nil {
		return err
	}
	g, _ := u.parse(src) // an invalid configuration prevents the next startup anyway
	switch history := u.internalLine(editsLine); {
	case f.record.lines == nil:
	case isWrite:
		u.setRecord(f.record.afterWrite(f.read, g, history, accessed))
	default:
		u.setRecord(f.record.afterRead(g, history, accessed))
	}
	f.read = g
	u.setOnDisk(g)
	return nil
}

// FileCommand is a command that reads or writes a file. Pass Build to Change, and call Finish if
// that succeeds.
type FileCommand struct {
	Build  func(AppliedUsers) ([]keyspace.User, error)
	Finish func() error
}

// recordLines returns a Build that makes the changed lines of a file the group's last edits. So
// what a member writes is no edit, wherever the file is copied or mounted.
func recordLines(last record, g *configuration, accessed selection, suffix string) func(AppliedUsers) ([]keyspace.User, error) {
	return func(now AppliedUsers) ([]keyspace.User, error) {
		c := now.compare(last, g)
		isLastEdit := func(name string) bool { // as when each member saves the same users
			history := c.History[name]
			return len(history) > 0 && history[len(history)-1].Digest == edits.Digest(c.Value(name))
		}
		return now.recordEdits(c, slices.DeleteFunc(accessed.changedIn(c), isLastEdit), suffix), nil
	}
}

// recordSave is recordLines for a node that replaces one configuration by another. It also tells
// the group which texts the node has written, since a save may change only the notation of a line.
func recordSave(last record, before, g *configuration, accessed selection) func(AppliedUsers) ([]keyspace.User, error) {
	return func(now AppliedUsers) ([]keyspace.User, error) {
		records, err := recordLines(last, g, accessed, savedSuffix)(now)
		if len(records) == 0 || accessed == onlyPassword {
			return records, err
		}
		written := last.afterWrite(before, g, "", accessed).written
		return append(records, keyspace.User{Name: textsLine, ACLLine: strings.Join(written[:min(len(written), editsMax)], " ")}), err
	}
}

// SaveFile is ACL SAVE. Its Finish blocks, as Change does.
func (u *Users) SaveFile() FileCommand {
	var text strings.Builder
	for _, user := range u.All() {
		text.WriteString("user " + user.String() + "\n")
	}
	read, last := u.files.current()
	next := read.source
	next.aclFile = text.String()
	saved, _ := u.parse(next)
	finish := func() error {
		err := u.accessFiles(onlyUsers, true, func(src *source) error {
			src.aclFile = next.aclFile
			return u.Conf.WriteUsers(u.File(), src.aclFile)
		})
		if err != nil {
			return err
		}
		// Only a file that exists replaces the others. It is saved even if the first shard is down.
		if err := u.Change(func(now AppliedUsers) ([]keyspace.User, error) { return now.recordFile(saved), nil }); err != nil {
			u.Log.Warn("The other members were not told that the saved aclfile replaces theirs; repeat ACL SAVE", "err", err)
		}
		return nil
	}
	return FileCommand{Build: recordSave(last, read, saved, onlyUsers), Finish: finish}
}

// RewriteConf is CONFIG REWRITE. It also writes the group's users, unless they are stored in
// aclfile. Build is nil if the group need not know what it writes.
func (u *Users) RewriteConf() (c FileCommand) {
	var lines [][]string
	accessed := onlyPassword
	if read, last := u.files.current(); u.Conf.File() != "" && u.Shared() {
		next := read.source
		if u.File() == "" {
			for _, user := range u.All() {
				lines = append(lines, user.Words())
			}
			next.lines, accessed = lines, allLines
		}
		next.password = u.Conf.String("requirepass")
		if g, _ := u.parse(next); len(accessed.changedIn(compare(last, g, ""))) > 0 {
			c.Build = recordSave(last, read, g, accessed)
		}
	}
	c.Finish = func() error {
		return u.accessFiles(accessed, true, func(src *source) error {
			if lines != nil {
				src.lines = lines
			}
			err := u.Conf.Rewrite(lines)
			written := u.Conf.Written()
			src.password, src.allChannels = written["requirepass"], written["acl-pubsub-default"] == "allchannels"
			return err
		})
	}
	return c
}

// LoadFile is ACL LOAD. As in Redis, it goes by the current acl-pubsub-default. A default user that
// needs a login keeps its password, unless the file gives it another.
func (u *Users) LoadFile() FileCommand {
	read, last := u.files.current()
	src := read.source
	src.password = u.onDisk.Load().password
	build := func(now AppliedUsers) (_ []keyspace.User, err error) {
		if src.aclFile, err = readFile(u.File()); err != nil {
			return nil, err
		}
		current := src
		current.allChannels = now.Rules.Channels
		g, err := u.parse(current)
		if err != nil {
			return nil, errors.Unwrap(err) // without the words about startup
		}
		c, user, old := now.compare(last, g), g.defaultUser(), now.User(acl.Default)
		switch hasLine := slices.ContainsFunc(g.users, isDefault); {
		case uncoversPassword(c, g):
		case hasLine && g.usesPassword():
			user = withLoginOf(*user, old)
		case !hasLine && !old.Open():
			user = old
		}
		changes := now.Replace(g.withDefault(user))
		if len(changes) > 0 && u.isOutdated(now, g, read) {
			return nil, errOutdatedFile
		}
		records, err := recordLines(last, g, onlyUsers, "")(now)
		return slices.Concat(changes, records, now.recordFile(g)), err
	}
	return FileCommand{Build: build, Finish: func() error {
		return u.accessFiles(onlyUsers, false, func(next *source) error {
			next.aclFile = src.aclFile
			return nil
		})
	}}
}
