package command

import (
	"slices"

	"github.com/redoubt-db/redoubt/script"
	"github.com/redoubt-db/redoubt/script/lua"
)

// provesReadOnly reports whether the text of a script shows that all its runs reply as under
// EVAL_RO. docs/design/reads.md has the argument.
func provesReadOnly(t *Table, s *script.Script) bool {
	sites, complete := s.CallSites()
	return complete && s.Flags&(script.Shebang|script.NoWrites) != script.Shebang &&
		!slices.ContainsFunc(sites, func(site lua.CallSite) bool { return !readsNamedKeys(t, site) })
}

func readsNamedKeys(t *Table, site lua.CallSite) bool {
	if len(site.Args) == 0 {
		return false
	}
	spec := t.Lookup([]byte(site.Args[0].Constant))
	if spec != nil && len(spec.Subcommands) > 0 && len(site.Args) > 1 {
		spec = spec.Lookup([]byte(site.Args[1].Constant))
	}
	return spec != nil && !spec.IsSession() && spec.Write == nil && spec.UsesOnlyNamedKeys
}

// neverWrites reports whether the script is proven to be read-only, and each name that it calls
// stands for the same command as in the proof.
func (c *compiledScript) neverWrites(r Renames) bool {
	sites, _ := c.CallSites()
	return c.isProvenReadOnly && (len(r) == 0 || !slices.ContainsFunc(sites, func(site lua.CallSite) bool {
		return string(r.Resolve([]byte(site.Args[0].Constant))) != site.Args[0].Constant
	}))
}
