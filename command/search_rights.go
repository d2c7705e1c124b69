package command

import (
	"cmp"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/search"
)

// The commands of search name no keys. A user needs access to all keys with the prefixes of the
// index instead.

// checkIndex returns an error unless the user may run the named command on all keys of an index.
func (c *Caller) checkIndex(s *Scripting, name []byte, x *search.Index, need acl.Access) error {
	if c.Rights == nil {
		return nil
	}
	id, _ := s.CommandTable.ACL().ID(strings.ToLower(string(name)))
	if pattern := deniedPattern(c.Rights, id, name, x, need); pattern != "" {
		c.Denials = append(c.Denials, ACLDenial{MissingPermission: acl.KeyPermission, DeniedName: pattern})
		return errIndexPermissions
	}
	return nil
}

// deniedPattern returns the first prefix of an index to which a user lacks access, with an
// asterisk, or "".
func deniedPattern(rights *acl.Rights, id int, name []byte, x *search.Index, need acl.Access) string {
	for _, prefix := range x.DisjointPrefixes() {
		argv := [][]byte{name, []byte(x.Name), []byte(prefix), prefixEnd(prefix)}
		if rights.JudgeIn(0, id, argv, []acl.Use{{At: 2, For: need | acl.Span}}).Missing != acl.Nothing {
			return prefix + "*"
		}
	}
	return ""
}

// prefixEnd returns the first key after all those with a prefix, or nil if there is none.
func prefixEnd(prefix string) []byte {
	for end := []byte(prefix); len(end) > 0; end = end[:len(end)-1] {
		end[len(end)-1]++
		if end[len(end)-1] != 0 {
			return end
		}
	}
	return nil
}

// changeAccess returns what a user needs to change or remove an index or alias, on which the
// searches of other users may depend.
func changeAccess(version keyspace.SemanticsVersion) acl.Access {
	if version >= keyspace.SemanticsOfIndexOptions {
		return acl.ReadKey | acl.WriteKey
	}
	return acl.ReadKey
}

// DeniedIndexKeys is for ACL DRYRUN of a search command with a valid arity. It returns the pattern
// of keys for which the command's handler would refuse the user, or "".
func DeniedIndexKeys(view *keyspace.View, rights *acl.Rights, id int, argv [][]byte) string {
	denied := func(at int, need acl.Access) string {
		x, err := findIndex(view.Indexes(), string(argv[at]), errIndexUnknown)
		if err != nil {
			return ""
		}
		return deniedPattern(rights, id, argv[0], x, need)
	}
	switch a, change := args(argv), changeAccess(view.Semantics()); strings.ToUpper(string(argv[0])) {
	case "FT._LIST", "FT.CONFIG":
		return ""
	case "FT.CREATE":
		x, err := parseDefinition(a.From(2))
		if err != nil {
			return ""
		}
		return deniedPattern(rights, id, argv[0], x, acl.ReadKey)
	case "FT.CURSOR", "FT.ALIASADD":
		return denied(2, acl.ReadKey)
	case "FT.ALIASUPDATE":
		return cmp.Or(denied(1, change), denied(2, acl.ReadKey))
	case "FT.ALTER", "FT.ALIASDEL", "FT.DROPINDEX":
		if a.Is(2, "DD") {
			change |= acl.WriteKey
		}
		return denied(1, change)
	}
	return denied(1, acl.ReadKey)
}
