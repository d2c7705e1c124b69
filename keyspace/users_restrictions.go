package keyspace

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A member checks a command against the users that it has applied, which may be out of date. So the
// state records when each user last lost something, and apply can tell whether that check still
// holds. The name of the row is "restricted:" and the user's name:
//
//	format(1) serial of rights(varint) expired serial(varint) [tag(varint) serial(varint) ...]
//
// A deleted user has no row, so the creation of a user counts as a loss of everything.
const (
	restrictionsRow = "restricted:"

	// DefaultUser exists also without a line.
	DefaultUser = "default"
)

// PasswordTag tells most passwords of a user apart, by the first byte of their hashes.
type PasswordTag uint16

// AnyPassword stands for all logins of a user, also those without a password.
const AnyPassword PasswordTag = 0

// TagOfPassword returns the tag of a hash in hexadecimal.
func TagOfPassword(hash string) PasswordTag {
	first, err := strconv.ParseUint(hash[:min(2, len(hash))], 16, 8)
	if err != nil {
		return AnyPassword
	}
	return PasswordTag(first + 1)
}

// restrictions are the serials that a user's last losses have led to; 0 if there was none.
type restrictions struct {
	rightsSerial  uint64                 // it may have lost a permission
	expiredSerial uint64                 // see ExpireUserChecks
	loginSerials  map[PasswordTag]uint64 // AnyPassword: it has lost nopass, or was disabled
}

// UserLosses is what a user may have lost since a member has checked it.
type UserLosses struct {
	Rights    bool
	Login     bool
	IsExpired bool // the user was deleted, or see ExpireUserChecks
}

// UserLostSince returns the losses since the users had a serial, for a login with a password.
func (s *Space) UserLostSince(name []byte, serial uint64, password PasswordTag) (lost UserLosses) {
	u := &s.users
	switch {
	case serial == u.changeSerial:
		return lost
	case serial > u.changeSerial, u.aclLinesByName[string(name)] == "" && string(name) != DefaultUser:
		return UserLosses{IsExpired: true}
	}
	r := u.restrictionsByName[string(name)]
	for tag, lostAt := range r.loginSerials {
		lost.Login = lost.Login || lostAt > serial && (tag == password || tag == AnyPassword || password == AnyPassword)
	}
	lost.Rights, lost.IsExpired = r.rightsSerial > serial, r.expiredSerial > serial
	return lost
}

// ExpireUserChecks invalidates all checks from before a user's last loss of rights. Apply calls it
// when it rejects a request, so that no later request of the same client passes that one.
func ExpireUserChecks(tx *Tx, name string) {
	r := tx.space.users.restrictionsByName[name]
	r.expiredSerial = r.rightsSerial
	putRestrictions(tx, name, r)
}

// recordRestrictions is called before a user gets another line, and before the serial increases.
func recordRestrictions(tx *Tx, c User) {
	u := &tx.space.users
	oldLine, r, serial := u.aclLinesByName[c.Name], u.restrictionsByName[c.Name], u.changeSerial+1
	switch {
	case !tx.Since(SemanticsOfPreconditions) || strings.HasPrefix(c.Name, " ") || oldLine == c.ACLLine:
		return
	case c.ACLLine == "" && c.Name != DefaultUser:
		tx.undoFuncs = append(tx.undoFuncs, func() { u.restrictionsByName[c.Name] = r })
		delete(u.restrictionsByName, c.Name)
		tx.storeTx.DeleteMeta(restrictionsRow + c.Name)
		return
	case oldLine == "" && c.Name != DefaultUser:
		r.expiredSerial = serial
	}
	rights, logins := lossesBetween(oldLine, c.ACLLine)
	if rights {
		r.rightsSerial = serial
	}
	r.loginSerials = maps.Collect(maps.All(r.loginSerials)) // a rollback needs the old map
	for _, tag := range logins {
		r.loginSerials[tag] = serial
	}
	putRestrictions(tx, c.Name, r)
}

func putRestrictions(tx *Tx, name string, r restrictions) {
	u := &tx.space.users
	before := u.restrictionsByName[name]
	tx.undoFuncs = append(tx.undoFuncs, func() { u.restrictionsByName[name] = before })
	u.restrictionsByName[name] = r
	row := binary.AppendUvarint(binary.AppendUvarint([]byte{usersFormat}, r.rightsSerial), r.expiredSerial)
	for _, tag := range slices.Sorted(maps.Keys(r.loginSerials)) {
		row = binary.AppendUvarint(binary.AppendUvarint(row, uint64(tag)), r.loginSerials[tag])
	}
	tx.storeTx.PutMeta(restrictionsRow+name, row)
}

// lossesBetween compares two lines of a user. It may report a loss where there is none. It reads
// only their words, since members with different command tables must agree.
func lossesBetween(oldLine, newLine string) (rights bool, logins []PasswordTag) {
	if oldLine == "" || newLine == "" || strings.Contains(oldLine+newLine, `"`) {
		return true, []PasswordTag{AnyPassword}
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
	for _, word := range oldLogins {
		switch _, stays := slices.BinarySearch(newLogins, word); {
		case stays:
		case word[0] == '#':
			logins = append(logins, TagOfPassword(word[1:]))
		default:
			logins = append(logins, AnyPassword)
		}
	}
	return rights || len(oldRules) > 0, logins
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
		var numbers []uint64
		rest := row[min(1, len(row)):]
		for number, n := binary.Uvarint(rest); n > 0; number, n = binary.Uvarint(rest) {
			numbers, rest = append(numbers, number), rest[n:]
		}
		if len(rest) > 0 || len(numbers) == 0 || len(numbers)%2 != 0 || row[0] != usersFormat {
			panic(fmt.Sprintf("keyspace: a user's row of unknown format: %s % .20x", name, row))
		}
		r := restrictions{numbers[0], numbers[1], map[PasswordTag]uint64{}}
		for pair := range slices.Chunk(numbers[2:], 2) {
			r.loginSerials[PasswordTag(pair[0])] = pair[1]
		}
		s.users.restrictionsByName[strings.TrimPrefix(name, restrictionsRow)] = r
	}
}
