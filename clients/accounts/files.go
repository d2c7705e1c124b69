package accounts

import (
	"cmp"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
)

// This file has the commands that read or write the users of the configuration. Each records the
// result, so that the next startup can tell whether an operator has edited it.

// Record is what a node remembers about the users of its configuration.
type Record struct {
	Hash string // of the users that the node last read or wrote; "" if it is not known
	// PassedEdit is the newest editLine that the configuration has had and lost, or noEdit. It is
	// "" if Hash may be outdated: before release 0.7.0, and while a file is being written.
	PassedEdit string
}

const noEdit = "none"

func (r Record) isExact() bool { return r.PassedEdit != "" }

// fileState is what the node last read from its configuration or wrote to it.
type fileState struct {
	mu     sync.Mutex // held while a file is written
	source source
	record Record
	save   func(Record) // nil before Start
}

// record notes the new content of the configuration, and returns its users. The caller holds
// fileState.mu.
func (u *Users) record(src source) *startupUsers {
	f := &u.files
	g, _ := u.parse(src) // an invalid configuration prevents the next startup anyway
	if edit := u.internalLine(editLine); f.record.Hash != g.hash() && strings.HasPrefix(edit, f.record.Hash+" ") {
		f.record.PassedEdit = edit
	}
	f.source, f.record = src, Record{g.hash(), cmp.Or(f.record.PassedEdit, noEdit)}
	if f.save != nil {
		f.save(f.record)
	}
	return g
}

// write calls a function that writes a file and changes the source in the same way.
func (u *Users) write(change func(*source) error) error {
	f := &u.files
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.save != nil {
		f.save(Record{Hash: f.record.Hash})
	}
	src := f.source
	err := change(&src)
	if err != nil {
		src = f.source
	}
	u.setWritten(u.record(src))
	return err
}

// SaveFile is ACL SAVE. The change of AppliedUsers.Saved must come first.
func (u *Users) SaveFile(list []*acl.User) error {
	var text strings.Builder
	for _, user := range list {
		text.WriteString("user " + user.String() + "\n")
	}
	return u.write(func(src *source) error {
		src.aclFile = text.String()
		return u.Conf.WriteUsers(u.File(), src.aclFile)
	})
}

// RewriteConf is CONFIG REWRITE. Unless list is nil, it replaces the user lines, and the change of
// AppliedUsers.Saved must come first.
func (u *Users) RewriteConf(list []*acl.User) error {
	var lines [][]string
	for _, user := range list {
		lines = append(lines, user.Words())
	}
	return u.write(func(src *source) error {
		if lines != nil {
			src.lines = lines
		}
		err := u.Conf.RewriteUsers(lines)
		written := u.Conf.Written()
		src.password, src.allChannels = written["requirepass"], written["acl-pubsub-default"] == "allchannels"
		return err
	})
}

// LoadFile is ACL LOAD. It returns the argument of Change, and a function to call if that succeeds.
func (u *Users) LoadFile() (build func(AppliedUsers) ([]keyspace.User, error), loaded func()) {
	f := &u.files
	f.mu.Lock()
	src := f.source
	f.mu.Unlock()
	build = func(now AppliedUsers) (_ []keyspace.User, err error) {
		if src.aclFile, err = readFile(u.File()); err != nil {
			return nil, err
		}
		list, err := now.Rules.ReadFile(u.File(), src.aclFile)
		if err != nil {
			return nil, err
		}
		g, err := u.parse(src)
		return append(now.Replace(withDefault(list, "")), now.recordEdit(g.hash())...), err
	}
	return build, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.source.aclFile = src.aclFile
		u.setWritten(u.record(f.source))
	}
}
