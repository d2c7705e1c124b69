package command

import (
	"cmp"
	"errors"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

// Errors of indexes. Programs compare the texts, which are those of Redis before 8.8.
const (
	errIndexExists      Error = "Index already exists"
	errIndexUnknown     Error = "Unknown index name"
	errDropUnknown      Error = "Unknown Index name"
	errIndexDatabase    Error = "Cannot create index on db != 0"
	errAliasExists      Error = "Alias already exists"
	errAliasUnknown     Error = "Alias does not exist"
	errAliasOfAlias     Error = "Unknown index name (or name is an alias itself)"
	errAliasIsIndex     Error = "Alias conflicts with an existing index name"
	errAlterAction      Error = "ERR ALTER must be followed by SCHEMA ADD"
	errIndexName        Error = "ERR the name of an index or alias has at most 1024 bytes"
	errIndexesFull      Error = "ERR there are 10000 indexes and aliases, or their definitions take 16 MB together"
	errIndexTooComplex  Error = "ERR the parsed definition of an index may take at most 32 MB; use fewer or shorter paths"
	errIndexOptionsNew  Error = "ERR FILTER and LANGUAGE are not supported until all members run release 0.5.0 or later"
	errDropFiltered     Error = "ERR DD is not supported for an index with a FILTER; delete its documents, and drop it without DD"
	errIndexPermissions Error = "NOPERM this user has no permissions to access all keys with the prefixes of the index"
)

// Searches are the commands on search indexes.
func Searches() []Spec {
	const walks = "O(D) for D documents that are visited, at most all of the index."
	declare := func(s Spec) Spec {
		s.DocGroup, s.SemanticsMin = "search", cmp.Or(s.SemanticsMin, keyspace.SemanticsOfDocuments)
		if s.SearchesAllShards() {
			s.Flags |= SingleShardOnly // unlike its two forms for a cluster
		}
		s.SinceVersion, s.ACLCategories = cmp.Or(s.SinceVersion, "8.0.0"), s.ACLCategories|acl.Search
		if s.Complexity == "" {
			s.Complexity = "O(1)"
		}
		return s
	}
	write := func(s Spec) Spec {
		s.Flags, s.Write = s.Flags|NoScript|RealStoreOnly|ChecksRights, changesDefinitions(s.Write)
		s.InShards = FirstShard
		if s.WriteSize.Kind == 0 {
			s.WriteSize = Bounded()
		}
		return declare(s)
	}
	return []Spec{
		write(Spec{Name: "FT.CREATE",
			Syntax: "index [ON <HASH | JSON>] [PREFIX count prefix [prefix ...]] [FILTER expression] [LANGUAGE language] " +
				"[STOPWORDS count [stopword ...]] [SCORE score] [SCORE_FIELD field] SCHEMA attribute [attribute ...]",
			Summary:         "Define an index over the hashes or JSON documents with some key prefixes.",
			RedisDifference: "See [search](search.md) for the options.",
			Arity:           AtLeast(4), Flags: DenyOOM, Write: ftCreate}),
		write(Spec{Name: "FT.ALTER",
			Syntax:  "index SCHEMA ADD attribute [attribute ...]",
			Summary: "Extend an index by more fields.",
			Arity:   AtLeast(5), Flags: DenyOOM, Write: ftAlter}),
		write(Spec{Name: "FT.DROPINDEX",
			Syntax:          "index [DD]",
			Summary:         "Remove an index and, with DD, its documents.",
			Complexity:      "O(1), or with DD O(D) for D documents.",
			RedisDifference: "DD also deletes the documents that have an invalid field.",
			Arity:           Between(2, 3), Flags: OnlyRemoves, ACLCategories: acl.Dangerous,
			Write: ftDropIndex, WriteSize: DataDependent()}),
		write(Spec{Name: "FT.ALIASADD",
			Syntax:  "alias index",
			Summary: "Give an index a second name.",
			Arity:   Exactly(3), Flags: DenyOOM, Write: ftAliasAdd}),
		write(Spec{Name: "FT.ALIASUPDATE",
			Syntax:  "alias index",
			Summary: "Point an alias at an index, whether or not the alias exists.",
			Arity:   Exactly(3), Flags: DenyOOM, Write: ftAliasUpdate}),
		write(Spec{Name: "FT.ALIASDEL",
			Syntax:  "alias",
			Summary: "Remove an alias, and keep its index.",
			Arity:   Exactly(2), Write: ftAliasDel}),
		declare(Spec{Name: "FT.SEARCH",
			Syntax: "index query [NOCONTENT] [VERBATIM] [WITHSCORES] [WITHSORTKEYS] [RETURN count property [property ...]] " +
				"[SORTBY field [ASC | DESC]] [LIMIT offset count] [PARAMS count name value [name value ...]] [DIALECT n] [FULLSCAN]",
			Summary:         "Find the documents that satisfy a query.",
			Complexity:      walks,
			RedisDifference: "It is exact, sees every acknowledged write, and works with AT. See [search](search.md).",
			Arity:           AtLeast(3), Read: ftSearch, ReadSize: ReadSize{Keys: ManyKeys}}),
		declare(Spec{Name: "FT.AGGREGATE",
			Syntax:          "index query [step ...]",
			Summary:         "Group, compute and sort over the documents that satisfy a query.",
			Complexity:      walks,
			RedisDifference: "All pages of a cursor show one revision. In a transaction, the first page has all rows.",
			Arity:           AtLeast(3), Read: ftAggregate, ReadSize: ReadSize{Keys: ManyKeys}}),
		declare(Spec{Name: "FT.HYBRID", SinceVersion: "8.4.0", SemanticsMin: keyspace.SemanticsOfIndexOptions,
			Syntax:          "index SEARCH query VSIM field vector [option ...]",
			Summary:         "Rank documents by a text query and a vector query together.",
			Complexity:      walks,
			RedisDifference: "It has no WITHCURSOR.",
			Arity:           AtLeast(7), Read: ftHybrid, ReadSize: ReadSize{Keys: ManyKeys}}),
		declare(Spec{Name: "FT.CURSOR",
			Syntax:     "<READ | DEL> index cursor [COUNT count]",
			Summary:    "Read the next page of an aggregation, or close its cursor.",
			Complexity: "O(M) for M rows in the page.",
			Arity:      Between(4, 6), Flags: NoHistory | NoScript | ReadsAtOwner, OwnedIDArgIndex: 3,
			Read: ftCursor, ReadSize: ReadSize{Keys: ManyKeys}, InShards: OwnShard}),
		declare(Spec{Name: "FT.EXPLAIN",
			Syntax:          "index query [PARAMS count name value [name value ...]] [DIALECT n]",
			Summary:         "Show how a query is parsed.",
			RedisDifference: "The text differs in details.",
			Arity:           AtLeast(3), Flags: NoHistory, Read: ftExplain, ReadSize: ReadSize{Keys: ManyKeys}, InShards: FirstShard}),
		declare(Spec{Name: "FT.EXPLAINCLI",
			Syntax:  "index query [PARAMS count name value [name value ...]] [DIALECT n]",
			Summary: "Show how a query is parsed, as an array of lines.",
			Arity:   AtLeast(3), Flags: NoHistory, Read: ftExplainCLI, ReadSize: ReadSize{Keys: ManyKeys}, InShards: FirstShard}),
		declare(Spec{Name: "FT.ALIASLIST",
			Syntax:     "index",
			Summary:    "Name the aliases of an index.",
			Complexity: "O(A) for A aliases.",
			Arity:      Exactly(2), Flags: NoHistory, Read: ftAliasList, InShards: FirstShard}),
		declare(Spec{Name: "FT.TAGVALS",
			Syntax:     "index field",
			Summary:    "List the different tags in one field of an index.",
			Complexity: walks,
			Arity:      Exactly(3), ACLCategories: acl.Dangerous, Read: ftTagVals, ReadSize: ReadSize{Keys: ManyKeys}}),
		declare(Spec{Name: "FT.INFO",
			Syntax:          "index",
			Summary:         "Show an index's definition, sizes and state.",
			Complexity:      walks,
			RedisDifference: "Sizes and index_state are those of this node. Counters of Redis' own structures are 0.",
			Arity:           Exactly(2), Read: ftInfo, ReadSize: ReadSize{Keys: ManyKeys}}),
		declare(Spec{Name: "FT._LIST",
			Summary:    "Name every index.",
			Complexity: "O(I) for I indexes.",
			Arity:      Exactly(1), Flags: NoHistory, Read: ftList, InShards: FirstShard}),
		declare(Spec{Name: "FT.CONFIG",
			Syntax:          "GET option",
			Summary:         "Read the settings of search.",
			RedisDifference: "There is no FT.CONFIG SET.",
			Arity:           AtLeast(3), Flags: NoHistory, Read: ftConfig, InShards: OwnShard}),
	}
}

// searchError converts an error of package search, or of the stored definitions, to its reply.
func searchError(err error) error {
	var reply search.Error
	switch {
	case errors.As(err, &reply) && resp.ErrorCode(string(reply)) != "": // such as "LIMIT exceeds maximum"
		return Error("ERR " + reply)
	case errors.As(err, &reply):
		return Error(reply)
	case errors.Is(err, keyspace.ErrIndexName):
		return errIndexName
	case errors.Is(err, keyspace.ErrIndexesFull):
		return errIndexesFull
	}
	return err
}

// findIndex returns the index with a name or an alias. unknown is the error if there is none.
func findIndex(all keyspace.Indexes, name string, unknown Error) (*search.Index, error) {
	if target, ok := all.Alias(name); ok {
		name = target
	}
	definition, ok := all.Definition(name)
	if !ok {
		return nil, unknown
	}
	x, err := search.Decode(name, definition)
	return x, searchError(err)
}

// index is findIndex, for a user who needs some access to the index's keys.
func (c *WriteCall) index(name string, unknown Error, need acl.Access) (*search.Index, error) {
	x, err := findIndex(c.Tx.Indexes(), name, unknown)
	if err != nil {
		return nil, err
	}
	c.Tx.ChargeCopy(len(x.Encode()) * parseCostFactor)
	return x, c.checkIndex(c.Scripting, c.At(0), x, need)
}

// parseCostFactor is how many times as long it takes to parse a definition as to copy it.
const parseCostFactor = 10

// chargeDefinition counts the cost of parsing arguments that extend a definition of some size, or
// refuses them.
func (c *WriteCall) chargeDefinition(size int, args [][]byte) error {
	if !c.Tx.Since(keyspace.SemanticsOfIndexOptions) {
		return nil
	}
	more := search.DefinitionBytes(args)
	if size+more > search.DefinitionBytesMax {
		return errIndexTooComplex
	}
	c.Tx.ChargeCopy(more / 2)
	return nil
}

// parseIndex parses the arguments of FT.CREATE.
func (c *WriteCall) parseIndex() (*search.Index, error) {
	if err := c.chargeDefinition(0, c.From(2)); err != nil {
		return nil, err
	}
	x, err := search.ParseIndex(string(c.At(1)), c.From(2))
	if err == nil && x.NeedsRelease5() && !c.Tx.Since(keyspace.SemanticsOfIndexOptions) {
		return nil, errIndexOptionsNew
	}
	return x, err
}

func ftCreate(c *WriteCall) (resp.Value, error) {
	name := string(c.At(1))
	_, exists := c.Tx.Indexes().Definition(name)
	if _, isAlias := c.Tx.Indexes().Alias(name); c.Tx.Database() != 0 {
		return resp.None, errIndexDatabase
	} else if exists || isAlias {
		return resp.None, errIndexExists
	}
	x, err := c.parseIndex()
	if err == nil {
		err = c.checkIndex(c.Scripting, c.At(0), x, acl.ReadKey)
	}
	if err == nil {
		err = c.Tx.PutIndex(name, x.Encode())
	}
	return resp.OK(), searchError(err)
}

func ftAlter(c *WriteCall) (resp.Value, error) {
	x, err := c.index(string(c.At(1)), errIndexUnknown, changeAccess(c.Tx.Semantics()))
	switch {
	case err != nil:
		return resp.None, err
	case c.Is(2, "SKIPINITIALSCAN"):
		return resp.None, Error("ERR SKIPINITIALSCAN is not supported")
	case !c.Is(2, "SCHEMA") || !c.Is(3, "ADD"):
		return resp.None, errAlterAction
	}
	if err = c.chargeDefinition(x.ParsedBytes(), c.From(4)); err != nil {
		return resp.None, err
	}
	if err = x.Alter(c.From(4)); err == nil {
		err = c.Tx.PutIndex(x.Name, x.Encode())
	}
	return resp.OK(), searchError(err)
}

func ftDropIndex(c *WriteCall) (resp.Value, error) {
	deletes, need := c.Is(2, "DD"), changeAccess(c.Tx.Semantics())
	if deletes {
		need |= acl.WriteKey
	} else if c.Len() > 2 && len(c.At(2)) > 0 { // redis-py sends an empty argument in place of DD
		return resp.None, Error("Unknown argument")
	}
	x, err := c.index(string(c.At(1)), errDropUnknown, need)
	if err != nil {
		return resp.None, err
	}
	if c.Tx.DropIndex(x.Name); deletes {
		err = c.deleteDocuments(x)
	}
	return resp.OK(), err
}

// deleteDocuments refuses an index with a filter. Otherwise the log would depend on how expressions
// are evaluated.
func (c *WriteCall) deleteDocuments(x *search.Index) error {
	if x.Filter != "" {
		return errDropFiltered
	}
	defer c.Tx.Select(c.Tx.Database())
	c.Tx.Select(0)
	for _, prefix := range x.DisjointPrefixes() {
		c.Tx.DeleteDocuments(keyspace.DocumentType(x), []byte(prefix))
	}
	return nil
}

func ftAliasAdd(c *WriteCall) (resp.Value, error) {
	if _, exists := c.Tx.Indexes().Alias(string(c.At(1))); exists {
		return resp.None, errAliasExists
	}
	return ftAliasUpdate(c)
}

func ftAliasUpdate(c *WriteCall) (resp.Value, error) {
	alias, name := string(c.At(1)), string(c.At(2))
	if _, ok := c.Tx.Indexes().Definition(name); !ok {
		return resp.None, errAliasOfAlias
	}
	if _, isIndex := c.Tx.Indexes().Definition(alias); isIndex {
		return resp.None, errAliasIsIndex
	}
	if _, err := c.index(alias, errAliasUnknown, changeAccess(c.Tx.Semantics())); err != nil && err != error(errAliasUnknown) {
		return resp.None, err
	}
	if _, err := c.index(name, errAliasOfAlias, acl.ReadKey); err != nil {
		return resp.None, err
	}
	return resp.OK(), searchError(c.Tx.PutAlias(alias, name))
}

func ftAliasDel(c *WriteCall) (resp.Value, error) {
	alias := string(c.At(1))
	if _, exists := c.Tx.Indexes().Alias(alias); !exists {
		return resp.None, errAliasUnknown
	}
	if _, err := c.index(alias, errAliasUnknown, changeAccess(c.Tx.Semantics())); err != nil {
		return resp.None, err
	}
	c.Tx.DropAlias(alias)
	return resp.OK(), nil
}
