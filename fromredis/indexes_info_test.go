package fromredis

import (
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/client"
)

// FuzzDefinitionOf checks that any FT.INFO gives an error or a definition with a schema.
func FuzzDefinitionOf(f *testing.F) {
	f.Add("key_type HASH prefixes a", "identifier a attribute a type TAG SEPARATOR , SORTABLE")
	f.Add("key_type JSON filter", "identifier $.v attribute v type VECTOR algorithm FLAT dim")
	f.Add("key_type", "identifier a")
	list := func(text string) (r client.Reply) {
		for word := range strings.SplitSeq(text, " ") {
			r.List = append(r.List, client.Reply{Text: word})
		}
		return r
	}
	f.Fuzz(func(t *testing.T, definition, attribute string) {
		args, err := definitionOf(client.Reply{List: []client.Reply{
			{Text: "index_definition"}, list(definition), {Text: "attributes"}, {List: []client.Reply{list(attribute)}},
		}})
		if err == nil && !slices.Contains(args, "SCHEMA") {
			t.Errorf("no schema in %q", args)
		}
	})
}
