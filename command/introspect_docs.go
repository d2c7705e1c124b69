package command

import (
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/resp"
)

// DocsAll replies to COMMAND DOCS without names.
func DocsAll(t *Table) resp.Value {
	var pairs []resp.Value
	for _, s := range t.Public() {
		full := fullName("", s)
		pairs = append(pairs, resp.BulkString(full), Docs(s, full))
	}
	return resp.Map(pairs...)
}

// DocsOf replies to COMMAND DOCS with names. It leaves out unknown ones.
func DocsOf(t *Table, names [][]byte) resp.Value {
	var pairs []resp.Value
	for _, name := range names {
		if s, full := t.LookupFullName(name); s != nil {
			pairs = append(pairs, resp.BulkString(full), Docs(s, full))
		}
	}
	return resp.Map(pairs...)
}

// Docs returns what COMMAND DOCS shows of one command; full is its name as replies show it.
func Docs(s *Spec, full string) resp.Value {
	var pairs []resp.Value
	text := func(key, value string) {
		if value != "" {
			pairs = append(pairs, resp.BulkString(key), resp.BulkString(value))
		}
	}
	text("summary", s.Summary)
	text("since", s.SinceVersion)
	text("group", s.DocGroup)
	text("complexity", s.Complexity)
	if arguments := s.arguments(); len(arguments) > 0 {
		pairs = append(pairs, resp.BulkString("arguments"), argumentsReply(arguments))
	}
	if len(s.Subcommands) > 0 {
		var subs []resp.Value
		for i := range s.Subcommands {
			name := fullName(full, &s.Subcommands[i])
			subs = append(subs, resp.BulkString(name), Docs(&s.Subcommands[i], name))
		}
		pairs = append(pairs, resp.BulkString("subcommands"), resp.Map(subs...))
	}
	return resp.Map(pairs...)
}

// Markdown returns the reference of all commands in t, with one table for each group. Groups are
// ordered by name, and commands by declaration.
func Markdown(t *Table) string {
	groups := map[string][]*Spec{}
	for _, s := range t.Public() {
		groups[s.DocGroup] = append(groups[s.DocGroup], s)
	}
	var names []string
	for name := range groups {
		names = append(names, name)
	}
	slices.Sort(names)
	var b strings.Builder
	b.WriteString("# Commands\n\nWritten from the table of commands; do not edit. The column Since names the version of Redis that\n" +
		"brought a command, or `redoubt` for our own. Scope is [what it concerns](connecting.md#one-address).\n")
	for _, name := range names {
		b.WriteString("\n## " + name +
			"\n\n| Command | Since | Scope | Flags | Summary | Differs from Redis |\n|---|---|---|---|---|---|\n")
		for _, s := range groups[name] {
			markdownRow(&b, s, "")
		}
	}
	return b.String()
}

// markdownRow writes the row of s, or the rows of its subcommands if s is only their container.
func markdownRow(b *strings.Builder, s *Spec, container string) {
	name := container + s.Name
	if len(s.Subcommands) == 0 || s.Read != nil || s.Write != nil {
		cells := []string{
			"`" + strings.TrimSpace(name+" "+s.Syntax) + "`", s.SinceVersion, s.EffectiveScope().String(), strings.Join(s.flagNames(), " "),
			shortSummary(s.Summary), s.RedisDifference,
		}
		for _, cell := range cells {
			b.WriteString("| " + strings.ReplaceAll(cell, "|", `\|`) + " ")
		}
		b.WriteString("|\n")
	}
	for i := range s.Subcommands {
		markdownRow(b, &s.Subcommands[i], name+" ")
	}
}

// shortSummary cuts a summary that is too long for a table cell after its first sentence.
func shortSummary(summary string) string {
	const cellMax = 200
	if first, _, found := strings.Cut(summary, ". "); found && len(summary) > cellMax {
		return first + "."
	}
	return summary
}
