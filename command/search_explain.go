package command

import (
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

// This file has the commands of search that read only definitions.

// definition returns the index in argument 1, if the user may read its keys.
func (c *ReadCall) definition(unknown Error) (*search.Index, error) {
	x, err := c.index(string(c.At(1)), unknown)
	if err != nil {
		return nil, err
	}
	return x, c.checkIndex(c.Scripting, c.At(0), x, acl.ReadKey)
}

// index is findIndex, and counts its cost.
func (c *ReadCall) index(name string, unknown Error) (*search.Index, error) {
	x, err := findIndex(c.View.Indexes(), name, unknown)
	if err == nil {
		c.View.ChargeRead(x.ParsedBytes())
	}
	return x, err
}

func (c *ReadCall) explain(reply func(text string) resp.Value) (resp.Value, error) {
	return c.readIndex(c.noSuchIndex(), func(x *search.Index, source search.Source) (resp.Value, error) {
		r, err := search.ParseRequest(x, c.From(2), source)
		if err != nil {
			return resp.None, err
		}
		text, err := r.Explain()
		return reply(text), err
	})
}

func ftExplain(c *ReadCall) (resp.Value, error) { return c.explain(resp.BulkString) }

func ftExplainCLI(c *ReadCall) (resp.Value, error) {
	return c.explain(func(text string) resp.Value { return resp.Array(bulkStrings(strings.Split(text, "\n"))...) })
}

func ftAliasList(c *ReadCall) (resp.Value, error) {
	x, err := c.definition(errIndexUnknown)
	if err != nil {
		return resp.None, err
	}
	return resp.Set(bulkStrings(c.View.Indexes().Aliases(x.Name))...), nil
}
