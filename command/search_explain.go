package command

import (
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace/search"
	"github.com/redoubt-db/redoubt/resp"
)

// This file has the commands of search that read only definitions.

// definition returns the index in argument 1, if the user may read its keys.
func (c *ReadCall) definition(unknown Error) (*search.Index, error) {
	x, err := findIndex(c.View.Indexes(), string(c.At(1)), unknown)
	if err != nil {
		return nil, err
	}
	return x, c.checkIndex(c.Scripting, c.At(0), x, acl.ReadKey)
}

func (c *ReadCall) explain() (text string, err error) {
	x, err := c.definition(c.noSuchIndex())
	if err != nil {
		return "", err
	}
	c.View.Unlocked(func() {
		var r *search.Request
		if r, err = search.ParseRequest(x, c.From(2)); err == nil {
			text, err = r.Explain()
		}
	})
	return text, searchError(err)
}

func ftExplain(c *ReadCall) (resp.Value, error) {
	text, err := c.explain()
	return resp.BulkString(text), err
}

func ftExplainCLI(c *ReadCall) (resp.Value, error) {
	text, err := c.explain()
	return resp.Array(bulkStrings(strings.Split(text, "\n"))...), err
}

func ftAliasList(c *ReadCall) (resp.Value, error) {
	x, err := c.definition(errIndexUnknown)
	if err != nil {
		return resp.None, err
	}
	return resp.Set(bulkStrings(c.View.Indexes().Aliases(x.Name))...), nil
}
