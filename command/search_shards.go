package command

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

// In a cluster, a search runs in two forms: ShardForm in each shard, and MergeForm on the client's
// node. shards/search.go connects them.

// DeleteShardDocuments replaces DD in the FT.DROPINDEX that a node sends to each shard. The shard
// deletes the documents in its slots, keeps the index, and replies with a search.Part.
const DeleteShardDocuments = " DOCUMENTS"

// ErrSearchInShards refuses a command that needs other shards where it cannot ask them.
const ErrSearchInShards Error = "ERR in a cluster of several shards, search commands cannot run under AT, in a transaction or in a script"

const errSlotsUnserved Error = "CLUSTERDOWN a shard has lost slots, or was restored: see RAFT SHARD LIST"

// splitSearch is a read command in its two forms.
type splitSearch struct {
	unknownIndex Error // empty for args.noSuchIndex
	part         func(c *ReadCall, x *search.Index, source search.Source, all *search.Statistics) (search.Part, error)
	merge        func(c *ReadCall, x *search.Index, source search.Source, parts []search.Part) (resp.Value, error)
}

var splitSearches = map[string]splitSearch{
	"FT.SEARCH":    {"", searchPart, mergeSearch},
	"FT.AGGREGATE": {"", aggregatePart, mergeAggregate},
	"FT.HYBRID":    {"", hybridPart, mergeHybrid},
	"FT.TAGVALS":   {errIndexUnknown, tagValsPart, mergeTagVals},
	"FT.INFO":      {errIndexUnknown, infoPart, mergeInfo},
}

// SearchesAllShards reports whether the command has a ShardForm and a MergeForm.
func (s *Spec) SearchesAllShards() bool { return splitSearches[s.Name].part != nil }

// ShardForm returns the form of a search that replies with the encoded search.Part for the slots of
// this shard. all has the statistics of all shards, or is nil.
func (s *Spec) ShardForm(all *search.Statistics) *Spec {
	split := splitSearches[s.Name]
	return s.withRead(func(c *ReadCall) (resp.Value, error) {
		before, unknown := c.View.Slots(), split.unknownIndex
		if err := checkServesAll(before); err != nil {
			return resp.None, err
		}
		if unknown == "" {
			unknown = c.noSuchIndex()
		}
		v, err := c.readIndex(unknown, func(x *search.Index, source search.Source) (resp.Value, error) {
			part, err := split.part(c, x, source, all)
			return partReply(part, x, before), err
		})
		if !hidesSameKeys(before, c.View.Slots()) {
			return resp.None, ErrMoving
		}
		return v, err
	})
}

// checkServesAll returns an error unless a shard serves all slots whose keys its views show.
func checkServesAll(t *slot.Table) error {
	switch {
	case t == nil || t.Handoff != nil:
		return ErrMoving
	case t.Suspended || !t.Lost.Empty():
		return errSlotsUnserved
	}
	return nil
}

// hidesSameKeys reports whether the keys that existed under one table were hidden in the same way
// until a later one. A search reads one revision, but uses the current table to hide keys.
func hidesSameKeys(before, after *slot.Table) bool {
	return after != nil && after.ChangedRevision == before.ChangedRevision && after.Sweeps == before.Sweeps &&
		after.Owned() == before.Owned()
}

func partReply(part search.Part, x *search.Index, t *slot.Table) resp.Value {
	part.Slots = t.Served().String()
	part.Index = x.Name
	part.Definition = x.Encode()
	return resp.Bulk(part.Encode())
}

// MergeForm returns the form of a search that replies with the merged parts of all shards. They
// must have the same definition.
func (s *Spec) MergeForm(parts []search.Part) *Spec {
	return s.withRead(func(c *ReadCall) (v resp.Value, err error) {
		x, err := search.Decode(parts[0].Index, parts[0].Definition)
		if err == nil {
			c.View.ReadDocuments(keyspace.DocumentType(x), func(costs *keyspace.Documents) {
				v, err = splitSearches[s.Name].merge(c, x, costs, parts)
			})
		}
		return v, searchError(err)
	})
}

func (s *Spec) withRead(read func(*ReadCall) (resp.Value, error)) *Spec {
	form := *s
	form.Read, form.Flags = read, s.Flags&^SingleShardOnly
	return &form
}

func searchPart(c *ReadCall, x *search.Index, source search.Source, all *search.Statistics) (search.Part, error) {
	r, err := search.ParseRequest(x, c.From(2), source)
	if err != nil {
		return search.Part{}, err
	}
	return r.Part(source, all), nil
}

func mergeSearch(c *ReadCall, x *search.Index, source search.Source, parts []search.Part) (resp.Value, error) {
	r, err := search.ParseRequest(x, c.From(2), source)
	if err != nil {
		return resp.None, err
	}
	total, results, err := r.Merge(source, parts)
	return c.notation().searchReply(r, total, results, c.Proto), err
}

func aggregatePart(c *ReadCall, x *search.Index, source search.Source, all *search.Statistics) (search.Part, error) {
	g, err := search.ParseAggregation(x, c.From(2), source)
	if err != nil {
		return search.Part{}, err
	}
	return g.Part(source, all), nil
}

func mergeAggregate(c *ReadCall, x *search.Index, source search.Source, parts []search.Part) (resp.Value, error) {
	g, err := search.ParseAggregation(x, c.From(2), source)
	if err != nil {
		return resp.None, err
	}
	rows, err := g.Merge(source, parts)
	if err != nil || !g.WithCursor {
		return rowsReply(rows, g.Skipped, c.Proto), err
	}
	page, id := c.Cursors.Open(x, g.Paging, rows) // a merge reads no keys, so it is never repeated
	return pageReply(page, id, c.Proto), nil
}

func tagValsPart(c *ReadCall, x *search.Index, source search.Source, _ *search.Statistics) (search.Part, error) {
	tags, err := x.TagValues(source, string(c.At(2)))
	return search.TagsPart(tags), err
}

func mergeTagVals(_ *ReadCall, _ *search.Index, source search.Source, parts []search.Part) (resp.Value, error) {
	tags, err := search.MergeTags(source, parts)
	return resp.Set(bulkStrings(tags)...), err
}

func infoPart(_ *ReadCall, x *search.Index, source search.Source, _ *search.Statistics) (search.Part, error) {
	return x.Count(source).Part(), nil
}

func mergeInfo(c *ReadCall, x *search.Index, source search.Source, parts []search.Part) (resp.Value, error) {
	census, err := search.MergeCounts(source, parts)
	return c.notation().indexInfo(x, census, c.Proto), err
}

// changesDefinitions returns the handler for a write command of search. In a cluster it runs only
// in the first shard, and DD is split up by the client's node.
func changesDefinitions(write func(*WriteCall) (resp.Value, error)) func(*WriteCall) (resp.Value, error) {
	return func(c *WriteCall) (resp.Value, error) {
		drops := c.Is(0, "FT.DROPINDEX")
		switch {
		case c.Tx.Slots() == nil:
		case drops && c.Is(2, DeleteShardDocuments):
			return deleteShardDocuments(c)
		case drops && c.Is(2, "DD"), !c.Tx.OwnsIndexes(): // it was sent before the group became a shard
			return resp.None, ErrMoving
		}
		return write(c)
	}
}

func deleteShardDocuments(c *WriteCall) (resp.Value, error) {
	x, err := c.index(string(c.At(1)), errDropUnknown, acl.ReadKey|acl.WriteKey)
	if err == nil {
		err = checkServesAll(c.Tx.Slots())
	}
	if err != nil {
		return resp.None, err
	}
	err = c.deleteDocuments(x)
	return partReply(search.Part{}, x, c.Tx.Slots()), err
}
