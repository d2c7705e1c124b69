// Package declare declares session commands: those about a connection or the node, and not about
// keys. Each package that answers some declares its own. S is the type of a session, which this
// package does not look into.
package declare

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Command is the declaration of a session command.
type Command[S any] struct {
	command.Spec

	// Run answers the command. It runs on the session's loop and must not block. It returns
	// resp.None if it has arranged for a later answer.
	Run         func(s S, args [][]byte) resp.Value
	Subcommands []Command[S] // of a container; Spec.Subcommands is derived
}

// Flags that many commands for operators share.
const (
	Operator = command.Admin | command.NoScript
	Anytime  = command.Loading | command.Stale
)

// Spec returns the Spec of a command about the connection. Its complexity is O(1) unless
// WithComplexity changes it.
func Spec(name, syntax, summary, since, group string, arity command.Arity, flags command.Flags, c acl.Category) command.Spec {
	return command.Spec{Name: name, Syntax: syntax, Summary: summary, SinceVersion: since, DocGroup: group, Complexity: "O(1)",
		Arity: arity, Scope: command.ConnectionScope,
		Flags: flags, ACLCategories: c}
}

// Node returns the declaration of a command about the node.
func Node[S any](name, syntax, summary, since string, arity command.Arity, flags command.Flags, c acl.Category, f func(
	S, [][]byte,
) resp.Value, sub ...Command[S]) Command[S] {
	cmd := Command[S]{Spec: Spec(name, syntax, summary, since, "server", arity, flags, c), Run: f, Subcommands: sub}
	if len(sub) > 0 && f == nil {
		cmd.Complexity = command.ContainerComplexity
	}
	return WithScope(command.MemberScope, cmd)
}

// Group returns the declaration of a command about the whole group.
func Group[S any](name, syntax, summary, since string, arity command.Arity, flags command.Flags, c acl.Category, f func(
	S, [][]byte,
) resp.Value) Command[S] {
	return WithScope(command.GroupScope, Node(name, syntax, summary, since, arity, flags, c, f))
}

// Changing marks a command that changes the group: see command.Spec.ChangesGroup.
func Changing[S any](c Command[S]) Command[S] {
	return ChangingIf(func([][]byte) bool { return true }, c)
}

// ChangingIf is Changing for a command that does so only with some arguments.
func ChangingIf[S any](changes func(args [][]byte) bool, c Command[S]) Command[S] {
	c.ChangesGroup = changes
	return c
}

// WithScope sets the scope in a declaration.
func WithScope[S any](scope command.Scope, c Command[S]) Command[S] {
	c.Scope = scope
	return c
}

// WithGroup moves a declaration to another group of the documentation.
func WithGroup[S any](group string, c Command[S]) Command[S] {
	c.DocGroup = group
	return c
}

// Added marks a command or subcommand that came with a semantics version: see
// command.Spec.ScriptSemanticsMin.
func Added[S any](version keyspace.SemanticsVersion, c Command[S]) Command[S] {
	c.ScriptSemanticsMin = version
	return c
}

// Help returns the declaration of a HELP subcommand. It has no handler, because the reply is
// generated from the declarations of its container: see command.Help.
func Help[S any](since string, c acl.Category) Command[S] {
	return Node[S]("HELP", "", command.HelpSummary, since, command.Exactly(2), Anytime, c, nil)
}

// WithTip adds a tip to a declaration. COMMAND shows it to clients.
func WithTip[S any](tip string, c Command[S]) Command[S] {
	c.Tips = append(c.Tips, tip)
	return c
}

// WithComplexity sets the complexity in a declaration.
func WithComplexity[S any](complexity string, c Command[S]) Command[S] {
	c.Complexity = complexity
	return c
}

// Adapt returns the declarations of a package that sees a session as a T, for sessions of type S.
func Adapt[S, T any](list []Command[T], as func(S) T) []Command[S] {
	var adapted []Command[S]
	for _, c := range list {
		a := Command[S]{Spec: c.Spec, Subcommands: Adapt(c.Subcommands, as)}
		if run := c.Run; run != nil {
			a.Run = func(s S, args [][]byte) resp.Value { return run(as(s), args) }
		}
		adapted = append(adapted, a)
	}
	return adapted
}
