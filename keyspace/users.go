package keyspace

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Users are part of the replicated state, so all nodes have the same ones. To this package a user
// is a line of text, which package acl interprets. Each user is a metadata row whose name is
// "user:" and the user's name:
//
//	format(1) line
//
// The row "users" has a serial number, which increases with each change: format(1) serial(varint).
// To change users, a node reads them, builds the new lines, and proposes these with the serial that
// it has read. If the serial has changed since, the proposal has no effect, and the node retries.
// So applying the log does not require parsing ACL rules.
const (
	userRow     = "user:"
	usersRow    = "users"
	usersFormat = 1

	usersBytesMax = 64 << 20 // of all names and lines together
	userOverhead  = 200      // bytes that each user is charged in addition
)

// User is a stored user. Names that begin with a space are the server's internal records, and no
// real user can have one.
type User struct{ Name, ACLLine string } // an empty line means that the user does not exist

// userStore has the lines of all users, by name.
type userStore struct {
	aclLinesByName    map[string]string
	changeSerial      uint64
	totalBytes        int
	unreportedChanges []User // changes that TakeUserChanges has not returned yet

	restrictionsByName map[string]restrictions
}

// Errors of changes of users.
var (
	ErrUsersChanged = errors.New("keyspace: the users have changed meanwhile")
	ErrUsersFull    = fmt.Errorf("keyspace: users take %d bytes, which is the most", usersBytesMax)
)

// Users returns all users in the order of their names, and the serial that the next change has to
// name. It needs the store's read lock.
func (s *Space) Users() (list []User, serial uint64) {
	for _, name := range slices.Sorted(maps.Keys(s.users.aclLinesByName)) {
		list = append(list, User{name, s.users.aclLinesByName[name]})
	}
	return list, s.users.changeSerial
}

// CopyUserLines returns the lines of all users by name. It needs the store's read lock.
func (s *Space) CopyUserLines() map[string]string { return maps.Clone(s.users.aclLinesByName) }

// UsersSerial returns the serial that the next change has to name; 0 if there was no change yet.
func (s *Space) UsersSerial() uint64 { return s.users.changeSerial }

// UserLine returns the line of a user, or "" if there is no such user. It needs the store's read
// lock.
func (s *Space) UserLine(name string) string { return s.users.aclLinesByName[name] }

// UserLine is Space.UserLine.
func (tx *Tx) UserLine(name string) string { return tx.space.users.aclLinesByName[name] }

// ChangeUsers adds, replaces and removes users, unless they have changed since serial.
func (tx *Tx) ChangeUsers(serial uint64, changes []User) error {
	u := &tx.space.users
	if serial != u.changeSerial {
		return ErrUsersChanged
	}
	bytes := u.totalBytes
	for _, c := range changes {
		bytes += sizeOfUser(c) - sizeOfUser(User{c.Name, u.aclLinesByName[c.Name]})
	}
	if bytes > max(usersBytesMax, u.totalBytes) {
		return ErrUsersFull
	}
	before := *u
	old := make([]User, len(changes))
	for i, c := range changes {
		old[i] = User{c.Name, u.aclLinesByName[c.Name]}
		recordRestrictions(tx, c)
		u.put(c)
		if c.ACLLine == "" {
			tx.storeTx.DeleteMeta(userRow + c.Name)
		} else {
			tx.storeTx.PutMeta(userRow+c.Name, append([]byte{usersFormat}, c.ACLLine...))
		}
	}
	u.changeSerial++
	u.unreportedChanges = append(u.unreportedChanges, changes...)
	tx.storeTx.PutMeta(usersRow, binary.AppendUvarint([]byte{usersFormat}, u.changeSerial))
	tx.undoFuncs = append(tx.undoFuncs, func() {
		for _, c := range slices.Backward(old) {
			u.put(c)
		}
		u.changeSerial, u.unreportedChanges = before.changeSerial, before.unreportedChanges
	})
	return nil
}

func sizeOfUser(u User) int {
	if u.ACLLine == "" {
		return 0
	}
	return len(u.Name) + len(u.ACLLine) + userOverhead
}

func (u *userStore) put(c User) {
	u.totalBytes += sizeOfUser(c) - sizeOfUser(User{c.Name, u.aclLinesByName[c.Name]})
	if c.ACLLine == "" {
		delete(u.aclLinesByName, c.Name)
	} else {
		u.aclLinesByName[c.Name] = c.ACLLine
	}
}

// TakeUserChanges returns the users that were changed since its last call. If a user changed more
// than once, the last change counts.
func (s *Space) TakeUserChanges() []User {
	changed := s.users.unreportedChanges
	if changed != nil {
		s.users.unreportedChanges = nil
	}
	return changed
}

// loadUsers reads the rows of users.
func (s *Space) loadUsers() {
	s.users = userStore{aclLinesByName: map[string]string{}}
	s.loadRestrictions()
	if row := s.Store.Meta(usersRow); row != nil {
		serial, size := binary.Uvarint(row[min(1, len(row)):])
		if row[0] != usersFormat || size <= 0 {
			panic(fmt.Sprintf("keyspace: row of users of unknown format: % x", row))
		}
		s.users.changeSerial = serial
	}
	for _, name := range s.Store.Metas(userRow) {
		row := s.Store.Meta(name)
		if len(row) < 2 || row[0] != usersFormat {
			panic(fmt.Sprintf("keyspace: a user's row of unknown format: %s % .20x", name, row))
		}
		s.users.put(User{strings.TrimPrefix(name, userRow), string(row[1:])})
	}
}

// UsersHaveDatabases reports whether all members can read the line of a user that is limited to
// some databases. It needs the store's read lock.
func (s *Space) UsersHaveDatabases() bool { return s.semantics >= SemanticsOfRedis8 }
