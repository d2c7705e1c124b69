package command

import (
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/glob"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of COMMAND's subcommands.
const (
	errCommand     Error = "ERR Invalid command specified"
	errNoKeyArgs   Error = "ERR The command has no key arguments"
	errArgCount    Error = "ERR Invalid number of arguments specified for command"
	errKeyArgs     Error = "ERR Invalid arguments specified for command"
	subcommandMark       = '|' // between a container's name and a subcommand's
)

// LookupFullName finds a public command by its full name, such as "config|set", ignoring case. It
// returns nil if there is none. full is the name as it appears in replies.
func (t *Table) LookupFullName(name []byte) (s *Spec, full string) {
	word, sub, isSub := strings.Cut(string(name), string(subcommandMark))
	s = t.Lookup([]byte(word))
	if s == nil || s.Flags&Internal != 0 {
		return nil, ""
	}
	full = strings.ToLower(s.Name)
	if !isSub {
		return s, full
	}
	s = s.Lookup([]byte(sub))
	if s == nil {
		return nil, ""
	}
	return s, fullName(full, s)
}

// Public returns the commands that clients may call, in the order of their declaration.
func (t *Table) Public() []*Spec {
	var list []*Spec
	for _, s := range t.specs {
		if s.Flags&Internal == 0 {
			list = append(list, s)
		}
	}
	return list
}

// fullName returns a command's name as it appears in replies: in lower case, prefixed with the name
// of its container if it has one.
func fullName(container string, s *Spec) string {
	name := strings.ToLower(s.Name)
	if container == "" {
		return name
	}
	return container + string(subcommandMark) + name
}

// Count replies to COMMAND COUNT.
func Count(t *Table) resp.Value { return resp.Int(int64(len(t.Public()))) }

// InfoAll replies to COMMAND, and to COMMAND INFO without names.
func InfoAll(t *Table) resp.Value {
	var list []resp.Value
	for _, s := range t.Public() {
		list = append(list, Info(s, fullName("", s)))
	}
	return resp.Array(list...)
}

// InfoOf replies to COMMAND INFO with names. The reply has null for a name that is unknown.
func InfoOf(t *Table, names [][]byte) resp.Value {
	list := make([]resp.Value, len(names))
	for i, name := range names {
		list[i] = resp.Null()
		if s, full := t.LookupFullName(name); s != nil {
			list[i] = Info(s, full)
		}
	}
	return resp.Array(list...)
}

// Info returns what COMMAND INFO shows of one command; full is its name as replies show it.
func Info(s *Spec, full string) resp.Value {
	first := s.Keys.First
	last := s.Keys.Last
	keyStep := s.Keys.Step
	var tips, specs, subs []resp.Value
	for _, tip := range s.Tips {
		tips = append(tips, resp.BulkString(tip))
	}
	for _, ks := range s.keySpecs() {
		specs = append(specs, ks.info())
	}
	for i := range s.Subcommands {
		subs = append(subs, Info(&s.Subcommands[i], fullName(full, &s.Subcommands[i])))
	}
	categories := s.Categories().Names()
	for i, name := range categories {
		categories[i] = "@" + name
	}
	children := resp.Array(subs...)
	if len(subs) == 0 {
		children = resp.Set()
	}
	return resp.Array(
		resp.BulkString(full), resp.Int(int64(s.Arity.Number())), statuses(s.flagNames()),
		resp.Int(int64(first)), resp.Int(int64(last)), resp.Int(int64(keyStep)),
		statuses(categories), resp.Set(tips...), resp.Set(specs...), children)
}

// statuses returns a set of simple strings.
func statuses(names []string) resp.Value {
	list := make([]resp.Value, len(names))
	for i, name := range names {
		list[i] = resp.Simple(name)
	}
	return resp.Set(list...)
}

// flagNames returns the flags with Redis' names and in Redis' order. Some are hidden, as in Redis.
func (s *Spec) flagNames() []string {
	var names []string
	for _, f := range [...]struct {
		set  bool
		name string
	}{
		{s.Writes(), "write"},
		{s.Reads() || s.Read != nil && s.ACLCategories&acl.Scripting != 0 && !s.Keys.None(), "readonly"},
		{s.Flags&DenyOOM != 0, "denyoom"},
		{s.Flags&Admin != 0, "admin"},
		{s.Flags&PubSub != 0, "pubsub"},
		{s.Flags&NoScript != 0, "noscript"},
		{s.Flags&Blocking != 0, "blocking"},
		{s.Flags&Loading != 0, "loading"},
		{s.Flags&Stale != 0, "stale"},
		{s.Flags&SkipMonitor != 0, "skip_monitor"},
		{s.Flags&SkipSlowlog != 0, "skip_slowlog"},
		{s.Flags&Fast != 0, "fast"},
		{s.Flags&NoAuth != 0, "no_auth"},
		{s.Flags&NoMandatoryKeys != 0, "no_mandatory_keys"},
		{s.Flags&NoAsyncLoading != 0, "no_async_loading"},
		{s.Flags&NoMulti != 0, "no_multi"},
		{s.Flags&Movable != 0 || s.Keys.NumKeysArgIndex > 0 || s.Keys.FindPositions != nil, "movablekeys"},
		{s.Flags&AllowBusy != 0, "allow_busy"},
	} {
		if f.set {
			names = append(names, f.name)
		}
	}
	return names
}

// info returns a key specification as COMMAND INFO shows it.
func (ks *KeySpec) info() resp.Value {
	var pairs []resp.Value
	if ks.Notes != "" {
		pairs = append(pairs, resp.BulkString("notes"), resp.BulkString(ks.Notes))
	}
	begin, find := searchStep("unknown"), searchStep("unknown")
	if ks.BeginIndex > 0 || ks.BeginKeyword != "" {
		find = searchStep("range", "lastkey", ks.LastKeyOffset, "keystep", max(ks.KeyStep, 1), "limit", ks.KeyShareDivisor)
	}
	switch {
	case ks.BeginKeyword != "":
		begin = searchStep("keyword", "keyword", ks.BeginKeyword, "startfrom", ks.KeywordSearchFrom)
	case ks.BeginIndex > 0:
		begin = searchStep("index", "index", ks.BeginIndex)
	}
	if ks.HasKeyCount {
		find = searchStep("keynum", "keynumidx", 0, "firstkey", 1, "keystep", max(ks.KeyStep, 1))
	}
	return resp.Map(append(pairs,
		resp.BulkString("flags"), statuses(accessWords(ks.AccessFlags)),
		resp.BulkString("begin_search"), begin,
		resp.BulkString("find_keys"), find)...)
}

// searchStep returns one step of a key specification: its type, and its spec as a map of numbers
// and strings.
func searchStep(kind string, pairs ...any) resp.Value {
	spec := make([]resp.Value, len(pairs))
	for i, p := range pairs {
		switch p := p.(type) {
		case int:
			spec[i] = resp.Int(int64(p))
		case string:
			spec[i] = resp.BulkString(p)
		}
	}
	return resp.Map(resp.BulkString("type"), resp.BulkString(kind), resp.BulkString("spec"), resp.Map(spec...))
}

// accessWords returns the words of access in Redis' order.
func accessWords(access string) []string {
	var words []string
	for _, word := range keyAccess() {
		for _, w := range strings.Fields(access) {
			if w == word {
				words = append(words, word)
			}
		}
	}
	return words
}

// ListAll replies to COMMAND LIST; args are the arguments after LIST, which may name a filter.
func ListAll(t *Table, args [][]byte) resp.Value {
	keep := func(*Spec, string) bool { return true }
	if len(args) > 0 {
		if len(args) != 3 || !equalFold(args[0], "FILTERBY") {
			return ErrorReply(errSyntax)
		}
		if keep = listFilter(args[1], args[2]); keep == nil {
			return ErrorReply(errSyntax)
		}
	}
	return resp.Array(appendNames(nil, t.Public(), "", keep)...)
}

func appendNames(dst []resp.Value, specs []*Spec, container string, keep func(*Spec, string) bool) []resp.Value {
	for _, s := range specs {
		full := fullName(container, s)
		if keep(s, full) {
			dst = append(dst, resp.BulkString(full))
		}
		var subs []*Spec
		for i := range s.Subcommands {
			subs = append(subs, &s.Subcommands[i])
		}
		dst = appendNames(dst, subs, full, keep)
	}
	return dst
}

// listFilter returns the condition of COMMAND LIST FILTERBY, or nil if there is no such filter.
func listFilter(kind, arg []byte) func(s *Spec, full string) bool {
	switch {
	case equalFold(kind, "MODULE"):
		want := categoryOfModule(arg)
		return func(s *Spec, _ string) bool { return s.ACLCategories&want != 0 }
	case equalFold(kind, "ACLCAT"):
		want, _ := acl.CategoryNamed(string(arg))
		return func(s *Spec, _ string) bool { return s.Categories()&want != 0 }
	case equalFold(kind, "PATTERN"):
		return func(_ *Spec, full string) bool { return glob.MatchFold(arg, []byte(full)) }
	}
	return nil
}

// GetKeys replies to COMMAND GETKEYS; args are a whole command.
func GetKeys(t *Table, args [][]byte) resp.Value {
	return keysOf(t, args, func(_ *Spec, p int) resp.Value { return resp.Bulk(args[p]) })
}

// GetKeysAndFlags replies to COMMAND GETKEYSANDFLAGS.
func GetKeysAndFlags(t *Table, args [][]byte) resp.Value {
	return keysOf(t, args, func(s *Spec, p int) resp.Value {
		return resp.Array(resp.Bulk(args[p]), statuses(accessWords(s.accessOf(p, args))))
	})
}

func keysOf(t *Table, args [][]byte, format func(s *Spec, p int) resp.Value) resp.Value {
	s := t.resolve(args)
	switch {
	case s == nil:
		return ErrorReply(errCommand)
	case !s.Keys.any() || strings.Contains(s.Keys.AccessFlags, "not_key"): // not_key: its channels are declared as keys
		return ErrorReply(errNoKeyArgs)
	case !s.Arity.Allows(len(args)):
		return ErrorReply(errArgCount)
	}
	positions := s.Keys.Positions(nil, args)
	if len(positions) == 0 && s.Flags&NoMandatoryKeys == 0 {
		return ErrorReply(errKeyArgs)
	}
	if s.Keys.First > 0 && s.hasInvalidNumKeys(args) {
		positions = append(positions[1:], positions[0])
	}
	list := make([]resp.Value, len(positions))
	for i, p := range positions {
		list[i] = format(s, p)
	}
	return resp.Array(list...)
}

// resolve finds the command that args invoke, or the subcommand if the command is a container. It
// returns nil if there is none.
func (t *Table) resolve(args [][]byte) *Spec {
	if len(args) == 0 {
		return nil
	}
	s := t.Lookup(args[0])
	switch {
	case s == nil || s.Flags&Internal != 0:
		return nil
	case len(s.Subcommands) > 0 && len(args) > 1:
		return s.Lookup(args[1])
	}
	return s
}
