package command

import (
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/resp"
)

// Texts that all containers of subcommands share.
const (
	HelpSummary         = "Lists the subcommands with their arguments."
	ContainerComplexity = "That of the subcommand."
)

// Help returns the reply to a container's HELP, in the layout of Redis: a heading, and then the
// syntax of each subcommand above its indented summary, one sentence per line. HELP comes last.
func Help(container *Spec) resp.Value {
	lines := []resp.Value{resp.Simple(container.Name + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")}
	for _, sub := range container.Subcommands {
		if sub.Name == "HELP" {
			continue
		}
		lines = append(lines, resp.Simple(sub.usage()))
		for sentence := range strings.SplitAfterSeq(sub.Summary, ". ") {
			lines = append(lines, resp.Simple("    "+strings.TrimSpace(sentence)))
		}
	}
	return resp.Array(append(lines, resp.Simple("HELP"), resp.Simple("    "+HelpSummary))...)
}

func (s *Spec) usage() string { return strings.TrimSpace(s.Name + " " + s.Syntax) }

// helpOf returns the handler of HELP for a container of a family. It looks the container up when it
// is called, since the handler is itself a part of that declaration.
func helpOf(family func() []Spec, name string) func(*ReadCall) (resp.Value, error) {
	return func(*ReadCall) (resp.Value, error) {
		specs := family()
		return Help(&specs[slices.IndexFunc(specs, func(s Spec) bool { return s.Name == name })]), nil
	}
}
