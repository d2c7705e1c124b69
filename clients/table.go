package clients

import (
	"maps"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/watch"
)

// This file builds the command table, and looks up commands in it. The table does not change after
// New, so any goroutine may read it.

type (
	sessionCommand = declare.Command[*Session]
	run            = func(s *Session, args [][]byte) resp.Value
)

// ownCommands returns the declarations of the session commands that this package and those below it
// answer.
func (svc *Service) ownCommands() []sessionCommand {
	return slices.Concat(connectionCommands(), transactions(), revisionCommands(), clientCommands(), pubsubCommands(),
		svc.diagnosticCommands(), svc.transferCommands(), monitorCommands(), svc.aclCommands())
}

// commandEntry is one command as this server runs it.
type commandEntry struct {
	*command.Spec
	name           string // lower case; "config|set" for a subcommand
	aclID          int    // the command's number in ACL permissions
	sessionHandler run    // handler of a session command
	subcommands    []*commandEntry
	stats          *diagnostics.CommandStats
	windowBit      uint64 // one bit, shared with few other commands: see window

	// A command may have several forms, which depend on its arguments; see form. The fields are nil
	// if it does not have that form.
	readForm       *commandEntry // stores nothing, such as SORT without STORE: see command.Spec.WritesIf
	blockingForm   *commandEntry // a read that blocks: XREAD with BLOCK. Only this form has isBlockingRead
	isBlockingRead bool
	changeFeedForm *commandEntry // a stream command that reads the change feed: see package feedcmd

	originalName []byte // the command's name in the log, if rename-command has given it another one; else nil
}

// bind makes the table and the entries of all commands on keys and of the session. A container may
// have subcommands of both kinds.
func bind(families [][]command.Spec, declared [][]sessionCommand) (*command.Table, map[string]*commandEntry) {
	var own []command.Spec
	runs := map[string]*sessionCommand{}
	for _, family := range declared {
		for i := range family {
			c := &family[i]
			for _, sub := range c.Subcommands {
				c.Spec.Subcommands = append(c.Spec.Subcommands, sub.Spec)
			}
			own = append(own, c.Spec)
			runs[c.Name] = c
		}
	}
	table := command.NewTable(append(families, own)...)
	entries := make(map[string]*commandEntry, len(table.List()))
	for i, spec := range table.List() {
		entries[spec.Name] = newEntry(spec, strings.ToLower(spec.Name), 1<<(i%64), runs[spec.Name])
	}
	return table, entries
}

func newEntry(spec *command.Spec, name string, kind uint64, c *sessionCommand) *commandEntry {
	e := &commandEntry{Spec: spec, name: name, stats: &diagnostics.CommandStats{Name: name}, windowBit: kind}
	if r := spec.ReadVariant(); r != nil {
		e.readForm = &commandEntry{Spec: r, name: name, stats: e.stats, windowBit: kind}
	}
	if spec.Read != nil && spec.Write == nil && spec.Flags&command.Blocking != 0 {
		e.blockingForm = &commandEntry{Spec: spec, name: name, stats: e.stats, windowBit: kind, isBlockingRead: true}
	}
	if c != nil {
		e.sessionHandler = c.Run
	}
	e.changeFeedForm = feedForm(spec, e)
	for i := range spec.Subcommands {
		sub := &spec.Subcommands[i]
		child := newEntry(sub, name+"|"+strings.ToLower(sub.Name), kind, nil)
		if c != nil {
			for j := range c.Subcommands {
				if c.Subcommands[j].Name == sub.Name {
					child.sessionHandler = c.Subcommands[j].Run
				}
			}
			if sub.Name == "HELP" {
				child.sessionHandler = func(*Session, [][]byte) resp.Value { return command.Help(spec) }
			}
		}
		e.subcommands = append(e.subcommands, child)
	}
	return e
}

func bySpec(entries map[string]*commandEntry) map[*command.Spec]*commandEntry {
	m := map[*command.Spec]*commandEntry{}
	var add func(e *commandEntry)
	add = func(e *commandEntry) {
		m[e.Spec] = e
		if e.readForm != nil {
			m[e.readForm.Spec] = e
		}
		for _, sub := range e.subcommands {
			add(sub)
		}
	}
	for _, e := range entries {
		add(e)
	}
	return m
}

// numberCommands sets the aclID of each entry to the number by which package acl knows the command.
func numberCommands(c *acl.Commands, entries map[string]*commandEntry) {
	var number func(e *commandEntry)
	number = func(e *commandEntry) {
		e.aclID, _ = c.ID(e.name)
		for _, form := range []*commandEntry{e.readForm, e.blockingForm, e.changeFeedForm} {
			if form != nil {
				form.aclID = e.aclID
			}
		}
		for _, sub := range e.subcommands {
			number(sub)
		}
	}
	for _, e := range entries {
		if e.Flags&command.Internal == 0 {
			number(e)
		}
	}
}

// form returns the form of the command that args ask for.
func (e *commandEntry) form(args [][]byte) *commandEntry {
	if e.changeFeedForm != nil && e.namesFeed(args) {
		return e.changeFeedForm
	}
	if e.blockingForm != nil && e.Blocks(args) {
		return e.blockingForm
	}
	if e.readForm != nil && e.ReadsOnly(args) {
		return e.readForm
	}
	return e
}

// commandOf returns the command of that name in any case, or nil.
func (svc *Service) commandOf(name []byte) *commandEntry {
	var upper [64]byte
	if len(name) > len(upper) {
		return nil
	}
	for i, c := range name {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		upper[i] = c
	}
	return svc.commandsByName[string(upper[:len(name)])]
}

// lookup returns the command that args run: e, which has the name in args[0], or one of its
// subcommands. If there is none, or it does not take so many arguments, lookup returns nil and the
// reply.
func (svc *Service) lookup(e *commandEntry, args [][]byte) (*commandEntry, resp.Value) {
	if e == nil || e.Flags&command.Internal != 0 {
		return nil, unknownCommand(args)
	}
	if len(e.subcommands) > 0 && len(args) > 1 {
		for _, sub := range e.subcommands {
			if argv.Is(args[1], sub.Name) { // matches as apply does: an entry that apply does not recognize stops every member
				e = sub
				if !e.Arity.Allows(len(args)) {
					e.stats.RejectedCalls.Add(1)
					return nil, command.WrongArity(e.name)
				}
				return svc.checkSupported(e)
			}
		}
		if e.sessionHandler == nil && e.Read == nil && e.Write == nil {
			return nil, argv.UnknownSubcommand(e.name, args[1])
		}
	}
	if !e.Arity.Allows(len(args)) {
		e.stats.RejectedCalls.Add(1)
		return nil, command.WrongArity(e.name)
	}
	return svc.checkSupported(e)
}

// checkSupported returns e, or an error if some members may run a version without that command.
func (svc *Service) checkSupported(e *commandEntry) (*commandEntry, resp.Value) {
	if e.SemanticsMin != 0 && uint64(e.SemanticsMin) > svc.machine.Semantics() {
		e.stats.RejectedCalls.Add(1)
		if svc.node.Loading.Load() { // the rest of the log may raise the version
			return nil, members.LoadingReply
		}
		return nil, command.NotEnabled(e.name)
	}
	return e, resp.None
}

// unknownCommand quotes up to 128 bytes of name and arguments, as Redis does.
func unknownCommand(args [][]byte) resp.Value {
	var b strings.Builder
	for _, a := range args[1:] {
		if b.Len() >= 128 {
			break
		}
		b.WriteString("'" + argv.Clip(a, 128-b.Len()) + "' ")
	}
	return resp.Error("ERR unknown command '" + argv.Clip(args[0], 128) + "', with args beginning with: " + b.String())
}

// sortedEntries returns all commands and subcommands, sorted by name.
func (svc *Service) sortedEntries() []*commandEntry {
	list := slices.Collect(maps.Values(svc.commandsBySpec))
	slices.SortFunc(list, func(a, b *commandEntry) int { return strings.Compare(a.name, b.name) })
	return slices.Compact(list) // commandsBySpec has two keys for a command that can run as a write or as a read
}

// named returns a command and its subcommands, or one subcommand for a name such as "config|set".
// It returns nil if there is no such command.
func (svc *Service) named(name string) []*commandEntry {
	container, sub, _ := strings.Cut(name, "|")
	e := svc.commandsByName[strings.ToUpper(container)]
	if e == nil || e.Flags&command.Internal != 0 {
		return nil
	}
	if sub == "" {
		return append([]*commandEntry{e}, e.subcommands...)
	}
	for _, child := range e.subcommands {
		if strings.EqualFold(child.Name, sub) {
			return []*commandEntry{child}
		}
	}
	return nil
}

// feedForm returns the entry that runs a command on the change feed, or nil if the command does not
// take a stream.
func feedForm(spec *command.Spec, e *commandEntry) *commandEntry {
	if spec.ACLCategories&acl.Stream == 0 || len(spec.Subcommands) > 0 || spec.Keys.None() {
		return nil
	}
	own := *spec
	own.Read, own.Write, own.Keys = nil, nil, command.KeyPositions{} // the feed is not a key
	own.Flags |= command.NoMulti
	return &commandEntry{Spec: &own, name: e.name, stats: e.stats, windowBit: e.windowBit, sessionHandler: feedHandler(e.name)}
}

// namesFeed reports whether the arguments of a stream command name the change feed.
func (e *commandEntry) namesFeed(args [][]byte) bool {
	if first := e.Keys.First; first > 0 {
		return first < len(args) && watch.IsName(args[first])
	}
	if !slices.ContainsFunc(args, watch.IsName) {
		return false
	}
	return slices.ContainsFunc(e.Keys.Positions(nil, args), func(i int) bool { return watch.IsName(args[i]) })
}
