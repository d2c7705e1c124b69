package keyspace

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// A member checks a command against the users that it has applied, which may be out of date. So the
// state records when each user last lost something, and apply can tell whether that check still
// holds. The name of the row is "restricted:" and the user's name:
//
//	format(1) serial of rights(varint) serial of logins(varint)
//
// A deleted user has no row, so the creation of a user counts as a loss of both.
const (
	restrictionsRow = "restricted:"

	// DefaultUser exists also without a line.
	DefaultUser = "default"
)

// restrictions are the serials that a user's last losses have led to; 0 if there was none.
type restrictions struct {
	rightsSerial uint64 // it may have lost a permission
	loginSerial  uint64 // it has lost a password or nopass, or was disabled
}

// UserLostSince reports what a user may have lost since the users had a serial.
func (s *Space) UserLostSince(name []byte, serial uint64) (rights, login bool) {
	u := &s.users
	switch {
	case serial == u.changeSerial:
		return false, false
	case serial > u.changeSerial, u.aclLinesByName[string(name)] == "" && string(name) != DefaultUser:
		return true, true
	}
	r := u.restrictionsByName[string(name)]
	return r.rightsSerial > serial, r.loginSerial > serial
}

// recordRestrictions is called before a user gets another line, and before the serial increases.
func recordRestrictions(tx *Tx, c User) {
	u := &tx.space.users
	oldLine, before := u.aclLinesByName[c.Name], u.restrictionsByName[c.Name]
	if !tx.Since(SemanticsOfPreconditions) || strings.HasPrefix(c.Name, " ") || oldLine == c.ACLLine {
		return
	}
	tx.undoFuncs = append(tx.undoFuncs, func() { u.restrictionsByName[c.Name] = before })
	if c.ACLLine == "" && c.Name != DefaultUser {
		delete(u.restrictionsByName, c.Name)
		tx.storeTx.DeleteMeta(restrictionsRow + c.Name)
		return
	}
	r := before
	rights, login := lossesBetween(oldLine, c.ACLLine)
	if rights {
		r.rightsSerial = u.changeSerial + 1
	}
	if login {
		r.loginSerial = u.changeSerial + 1
	}
	u.restrictionsByName[c.Name] = r
	row := binary.AppendUvarint([]byte{usersFormat}, r.rightsSerial)
	tx.storeTx.PutMeta(restrictionsRow+c.Name, binary.AppendUvarint(row, r.loginSerial))
}

// lossesBetween compares two lines of a user. It may report a loss where there is none. It reads
// only their words, since members with different command tables must agree.
func lossesBetween(oldLine, newLine string) (rights, login bool) {
	if oldLine == "" || newLine == "" || strings.Contains(oldLine+newLine, `"`) {
		return true, true
	}
	oldLogins, oldRules := splitUserLine(oldLine)
	newLogins, newRules := splitUserLine(newLine)
	for _, word := range newRules {
		if len(oldRules) > 0 && word == oldRules[0] {
			oldRules = oldRules[1:]
		} else if strings.IndexAny(word, "+~%&") != 0 {
			rights = true
		}
	}
	slices.Sort(newLogins)
	return rights || len(oldRules) > 0, slices.ContainsFunc(oldLogins, func(word string) bool {
		_, stays := slices.BinarySearch(newLogins, word)
		return !stays
	})
}

// splitUserLine returns the words about logins, which follow the name, and the rules after them.
func splitUserLine(line string) (logins, rules []string) {
	words, n := strings.Split(line, " ")[1:], 0
	for n < len(words) && (slices.Contains([]string{"on", "off", "nopass"}, words[n]) ||
		strings.HasPrefix(words[n], "#") || strings.HasSuffix(words[n], "sanitize-payload") && words[n][0] == 's') {
		n++
	}
	return words[:n], words[n:]
}

func (s *Space) loadRestrictions() {
	s.users.restrictionsByName = map[string]restrictions{}
	for _, name := range s.Store.Metas(restrictionsRow) {
		row := s.Store.Meta(name)
		rights, n := binary.Uvarint(row[min(1, len(row)):])
		login, m := binary.Uvarint(row[min(1+max(n, 0), len(row)):])
		if n <= 0 || m <= 0 || row[0] != usersFormat {
			panic(fmt.Sprintf("keyspace: a user's row of unknown format: %s % .20x", name, row))
		}
		s.users.restrictionsByName[strings.TrimPrefix(name, restrictionsRow)] = restrictions{rights, login}
	}
}
