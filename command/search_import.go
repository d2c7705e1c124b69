package command

import (
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

// ImportIndexChange has the arguments "command [arg ...]": an FT.CREATE, FT.ALTER, FT.DROPINDEX,
// FT.ALIASUPDATE or FT.ALIASDEL that a Redis server has executed. It never fails, so that an index
// does not stop the replication of the keys. An index that cannot be defined as it is there is
// removed.
//
// A full sync reads the definitions later than the keys, so the stream may repeat changes that they
// already have. Repeating them leads to the same definitions.
const ImportIndexChange = " FT-IMPORT"

func importIndexChangeCommand() Spec {
	return Spec{Name: ImportIndexChange, SinceVersion: "redoubt", DocGroup: "redoubt", SemanticsMin: keyspace.SemanticsOfDocuments,
		Syntax:     "command name [arg ...]",
		Summary:    "Change a search index as a Redis server did.",
		Complexity: "O(1)",
		Arity:      AtLeast(3), Flags: Internal | AllowInMulti | RealStoreOnly,
		Write: importIndexChange}
}

func importIndexChange(c *WriteCall) (resp.Value, error) {
	whole := c.args
	c.args = whole[1:]
	defer func() { c.args = whole }()
	switch name := string(c.At(1)); {
	case !c.Tx.OwnsIndexes():
	case c.Is(0, "FT.CREATE"):
		c.Tx.DropAlias(name)
		if x, err := c.parseIndex(); err != nil || c.Tx.PutIndex(name, x.Encode()) != nil {
			c.Tx.DropIndex(name)
		}
	case c.Is(0, "FT.ALTER"):
		if _, err := ftAlter(c); err != nil && !strings.HasPrefix(err.Error(), "Duplicate field") {
			c.dropNamedIndex(name)
		}
	case c.Is(0, "FT.DROPINDEX"):
		c.dropNamedIndex(name)
	case c.Is(0, "FT.ALIASUPDATE") && c.Len() == 3:
		if _, err := ftAliasUpdate(c); err != nil { // it must not keep standing for another index
			c.Tx.DropAlias(name)
		}
	case c.Is(0, "FT.ALIASDEL"):
		c.Tx.DropAlias(name)
	}
	return resp.OK(), nil
}

// dropNamedIndex removes the index with a name or an alias.
func (c *WriteCall) dropNamedIndex(name string) {
	if target, ok := c.Tx.Indexes().Alias(name); ok {
		name = target
	}
	c.Tx.DropIndex(name)
}

// CheckDefinition returns the error that the options or fields of an FT.CREATE or FT.ALTER cause in
// any state, or nil.
func CheckDefinition(argv [][]byte) error {
	definition := argv[2:]
	if args(argv).Is(0, "FT.ALTER") && len(definition) > 2 {
		definition = slices.Concat(definition[:1], definition[2:]) // without ADD
	}
	_, err := parseDefinition(definition)
	return err
}

// parseDefinition parses the arguments of FT.CREATE that follow the name, outside of the log.
func parseDefinition(definition [][]byte) (*search.Index, error) {
	if search.DefinitionBytes(definition) > search.DefinitionBytesMax {
		return nil, errIndexTooComplex
	}
	return search.ParseIndex("", definition)
}
