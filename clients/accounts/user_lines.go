package accounts

import (
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
)

// userLines is a copy of the users of a keyspace.Space, with the same methods. A change is built
// from it without the store's lock, since that may read a file and parse thousands of users. The
// serial makes the change fail if the copy is outdated.
type userLines struct {
	byName map[string]string
	serial uint64
}

func copyUserLines(space *keyspace.Space) userLines {
	return userLines{space.CopyUserLines(), space.UsersSerial()}
}

func (l userLines) UserLine(name string) string { return l.byName[name] }

func (l userLines) UsersSerial() uint64 { return l.serial }

func (l userLines) Users() (list []keyspace.User, serial uint64) {
	for _, name := range slices.Sorted(maps.Keys(l.byName)) {
		list = append(list, keyspace.User{Name: name, ACLLine: l.byName[name]})
	}
	return list, l.serial
}
