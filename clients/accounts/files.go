package accounts

import (
	"cmp"
	"errors"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/internal/edits"
	"github.com/redoubt-db/redoubt/keyspace"
)

// This file has the commands that read or write the users of the configuration. Each records the
// result, so that the next startup can tell whether an operator has edited it.

// Record is what a node remembers about the users of its configuration.
type Record struct {
	Hash string // of the users and the password that the node last read or wrote; "" if it is not known
	// HadEdit is the newest editLine that the configuration has had, or noEdit. It is "" if Hash
	// may be outdated: before release 0.7.0, and while a file is being written.
	HadEdit string
	// Parts has, between commas: Hash, the hash of the users' text, that of requirepass, and the
	// newest passwordEditLine that requirepass has had. Releases before 0.8.0 do not update it, so
	// it counts only if it begins with Hash.
	Parts string
}

const noEdit = "none"

func (r Record) isExact() bool { return r.HadEdit != "" }

// hasUsers reports whether the configuration is known to have had user lines or an aclfile.
func (r Record) hasUsers() bool {
	_, password := r.settings()
	return password.Value != "" && r.Hash != noUsersHash && r.Hash != password.Value
}

// settings returns the records of the users and of requirepass. An unknown value is "".
func (r Record) settings() (users, password edits.Record) {
	users.HadEdit = r.HadEdit
	if parts := strings.Split(r.Parts, ","); len(parts) == 4 && parts[0] == r.Hash {
		users.Value, password = parts[1], edits.Record{Value: parts[2], HadEdit: parts[3]}
	}
	return users, password
}

// fileState is what the node last read from its configuration or wrote to it.
type fileState struct {
	mu     sync.Mutex // held while a file is written
	source source
	record Record
	save   func(Record) // nil before Start
}

// record notes the new content of the configuration, and returns its users. accessed names the
// settings whose file was just read or written. The caller holds fileState.mu.
func (u *Users) record(src source, accessed selection) *startupUsers {
	f := &u.files
	g, _ := u.parse(src) // an invalid configuration prevents the next startup anyway
	next := Record{Hash: g.hash(), HadEdit: cmp.Or(f.record.HadEdit, noEdit)}
	if edit := u.internalLine(editLine); accessed.users && isLastEdit(edit, next.Hash) {
		next.HadEdit = edit
	}
	now := cmp.Or(g, &startupUsers{})
	_, password := f.record.settings()
	if edit := u.internalLine(passwordEditLine); accessed.password && isLastEdit(edit, now.passwordValue()) {
		password.HadEdit = edit
	}
	next.Parts = strings.Join([]string{next.Hash, now.textHash, now.passwordValue(), password.HadEdit}, ",")
	f.source, f.record = src, next
	if f.save != nil {
		f.save(f.record)
	}
	return g
}

// write calls a function that writes a file and changes the source in the same way.
func (u *Users) write(accessed selection, change func(*source) error) error {
	f := &u.files
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.save != nil {
		f.save(Record{Hash: f.record.Hash})
	}
	src := f.source
	err := change(&src)
	if err != nil {
		src, accessed = f.source, selection{}
	}
	u.setWritten(u.record(src, accessed))
	return err
}

// FileCommand is a command that reads or writes a file. Pass Build to Change, and call Finish if
// that succeeds.
type FileCommand struct {
	Build  func(AppliedUsers) ([]keyspace.User, error)
	Finish func() error
}

func (u *Users) source() source {
	u.files.mu.Lock()
	defer u.files.mu.Unlock()
	return u.files.source
}

// SaveFile is ACL SAVE. Its Finish blocks, as Change does.
func (u *Users) SaveFile() FileCommand {
	list := u.All()
	var text strings.Builder
	for _, user := range list {
		text.WriteString("user " + user.String() + "\n")
	}
	var hash string
	build := func(now AppliedUsers) ([]keyspace.User, error) {
		hash = hashOf(asRead(now.Rules, list))
		return now.recordSaved(hash), nil
	}
	finish := func() error {
		err := u.write(selection{users: true}, func(src *source) error {
			src.aclFile = text.String()
			return u.Conf.WriteUsers(u.File(), src.aclFile)
		})
		if err != nil {
			return err
		}
		// Only a file that exists replaces the others. It is saved even if the first shard is down.
		if err := u.Change(func(now AppliedUsers) ([]keyspace.User, error) { return now.recordFile(hash, hash), nil }); err != nil {
			u.Log.Warn("The other members were not told that the saved aclfile replaces theirs; repeat ACL SAVE", "err", err)
		}
		return nil
	}
	return FileCommand{Build: build, Finish: finish}
}

// RewriteConf is CONFIG REWRITE. It also writes the group's users, unless they are stored in
// aclfile. Build is nil if the group need not know what it writes.
func (u *Users) RewriteConf() (c FileCommand) {
	var lines [][]string
	if u.Conf.File() != "" && u.Shared() {
		next := u.source()
		if u.File() == "" {
			for _, user := range u.All() {
				lines = append(lines, user.Words())
			}
			next.lines = lines
		}
		next.password = u.Conf.String("requirepass")
		if g, _ := u.parse(next); lines != nil || g.usesPassword() {
			hash := g.hash()
			if g.usesPassword() {
				hash = passwordHash(g.password)
			}
			c.Build = func(now AppliedUsers) ([]keyspace.User, error) { return now.recordSaved(hash), nil }
		}
	}
	c.Finish = func() error {
		return u.write(selection{users: lines != nil, password: true}, func(src *source) error {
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

// LoadFile is ACL LOAD. As in Redis, it goes by the current acl-pubsub-default.
func (u *Users) LoadFile() FileCommand {
	f := &u.files
	f.mu.Lock()
	src, record := f.source, f.record
	f.mu.Unlock()
	lastRead := src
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
		h := now.history()
		taken := selection{users: true, password: h.hasNewPassword(g, record)}
		changes := now.changesBy(g, taken)
		if len(changes) > 0 && u.isOutdated(h, src, lastRead) {
			return nil, errOutdatedFile
		}
		g, _ = u.parse(src)
		changes = append(changes, now.recordEdit(g, taken)...)
		if g != nil && g.users != nil {
			changes = append(changes, now.recordFile(g.usersHash(), g.hash())...)
		}
		return changes, nil
	}
	return FileCommand{Build: build, Finish: func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.source.aclFile = src.aclFile
		u.setWritten(u.record(f.source, selection{users: true}))
		return nil
	}}
}
