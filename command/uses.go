package command

import (
	"bytes"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
)

// The permissions that a command needs are derived from its declaration: from its keys and what it
// does with them, and from the channels to which it publishes or subscribes.

// aclCommands returns the commands of a table as ACL rules name them. It always includes those that
// are built into scripts, such as PING. Otherwise a program without session commands would check
// scripts differently.
func (t *Table) aclCommands() *acl.Commands {
	var list []acl.Command
	specs := t.Public()
	if t.specsByName["PUBSUB"] == nil {
		specs = append(slices.Clip(specs), t.pubSubInScripts)
	}
	for _, s := range specs {
		c := acl.Command{Name: strings.ToLower(s.Name), Categories: s.Categories()}
		for i := range s.Subcommands {
			c.Sub = append(c.Sub, acl.Command{Name: strings.ToLower(s.Subcommands[i].Name), Categories: s.Subcommands[i].Categories()})
		}
		list = append(list, c)
	}
	for _, name := range builtInNames() {
		categories := acl.Connection | acl.Fast
		switch name {
		case "DEBUG":
			categories = acl.Admin | acl.Slow | acl.Dangerous
		case "WAIT":
			categories = acl.Connection | acl.Slow
		case "WAITAOF":
			categories = acl.Connection | acl.Slow | acl.Blocking
		}
		if t.specsByName[name] == nil {
			list = append(list, acl.Command{Name: strings.ToLower(name), Categories: categories})
		}
	}
	return acl.NewCommands(list)
}

// ACL returns the commands as the rules of users name them.
func (t *Table) ACL() *acl.Commands { return t.acl }

// Uses appends the arguments that are keys and channels, with what the command does with them.
func (s *Spec) Uses(dst []acl.Use, argv [][]byte) []acl.Use {
	k := &s.Keys
	switch {
	case k.First > 0 && k.FindPositions == nil && len(k.Specs) == 0: // the fast path for most commands
		access := k.AccessFlags
		if k.AccessFunc != nil {
			access = k.AccessFunc(argv)
		} else if access == "" {
			access = s.defaultAccess()
		}
		need, isKey := requiredAccess(access)
		last := k.Last
		if last < 0 {
			last += len(argv)
		}
		for i := k.First; isKey && i <= last && i < len(argv); i += k.Step {
			dst = append(dst, acl.Use{At: i, For: need})
		}
	case k.RangePermissions != nil:
		dst = append(dst, k.RangePermissions(argv)...)
	case k.any():
		for _, i := range k.Positions(nil, argv) {
			if need, isKey := requiredAccess(s.accessOf(i, argv)); isKey {
				dst = append(dst, acl.Use{At: i, For: need})
			}
		}
	}
	if s.ChannelArgs != 0 {
		dst = s.channels(dst, argv)
	}
	if s.KeyPatterns != nil {
		dst = s.KeyPatterns(dst, argv)
	}
	return dst
}

// requiredAccess returns the permission that the access flags of a key specification require. A
// command that only learns whether a key exists, or how long it is, needs none.
func requiredAccess(access string) (need acl.Access, isKey bool) {
	switch access {
	case "RO access":
		return acl.ReadKey, true
	case "OW update", "RW update", "RW insert", "RM delete":
		return acl.WriteKey, true
	}
	for word := range strings.FieldsSeq(access) {
		switch word {
		case "access":
			need |= acl.ReadKey
		case "update", "insert", "delete":
			need |= acl.WriteKey
		case "not_key":
			return 0, false
		}
	}
	return need, true
}

func (s *Spec) channels(dst []acl.Use, argv [][]byte) []acl.Use {
	last, use := len(argv)-1, acl.Channel
	switch s.ChannelArgs {
	case FirstIsChannel:
		last = 1
	case AllArePatterns:
		use = acl.Pattern
	}
	for i := 1; i <= last; i++ {
		dst = append(dst, acl.Use{At: i, For: use})
	}
	return dst
}

// sortPatterns appends the patterns of SORT that name other keys. It stops at the first invalid
// option.
func sortPatterns(dst []acl.Use, argv [][]byte) []acl.Use {
	a := args(argv)
	for i := 2; i < len(a); i++ {
		left := len(a) - i - 1
		switch {
		case a.Is(i, "ASC"), a.Is(i, "DESC"), a.Is(i, "ALPHA"):
		case a.Is(i, "LIMIT") && left >= 2:
			if _, ok := parseInt(a[i+1]); !ok {
				return dst
			}
			i += 2
		case a.Is(i, "STORE") && left >= 1:
			i++
		case a.Is(i, "BY") && left >= 1:
			i++
			if bytes.IndexByte(a[i], '*') >= 0 {
				dst = append(dst, acl.Use{At: i, For: acl.EveryKey})
			}
		case a.Is(i, "GET") && left >= 1:
			i++
			dst = append(dst, acl.Use{At: i, For: acl.EveryKey})
		default:
			return dst
		}
	}
	return dst
}

// SortDenied returns the error for the pattern of SORT at argument i, which the user may not use.
func SortDenied(argv [][]byte, i int) Error {
	return Error("ERR " + strings.ToUpper(string(argv[i-1])) + " option of SORT denied due to insufficient ACL permissions.")
}
