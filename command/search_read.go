package command

import (
	"strconv"

	"github.com/redoubt-db/redoubt/internal/glob"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

// readIndex replies with what answer makes of the index in argument 1. answer may run without the
// store's lock, and more than once: see keyspace.View.ReadDocuments.
func (c *ReadCall) readIndex(unknown Error, answer func(*search.Index, search.Source) (resp.Value, error)) (v resp.Value, err error) {
	x, err := c.definition(unknown)
	if err != nil {
		return resp.None, err
	}
	c.View.ReadDocuments(keyspace.DocumentType(x), func(documents *keyspace.Documents) {
		if v, err = answer(x, documents); err == nil {
			v = c.encoded(v)
		}
	})
	return v, searchError(err)
}

func (a args) noSuchIndex() Error {
	return Error(errorSuffix(a[1][:min(len(a[1]), 200)]) + ": no such index")
}

func ftSearch(c *ReadCall) (resp.Value, error) {
	n := c.notation()
	return c.readIndex(c.noSuchIndex(), func(x *search.Index, source search.Source) (resp.Value, error) {
		r, err := search.ParseRequest(x, c.From(2), source)
		if err != nil {
			return resp.None, err
		}
		total, results := r.Run(source)
		return n.searchReply(r, total, results, c.Proto), nil
	})
}

func (n notation) searchReply(r *search.Request, total int, results []search.Result, p resp.Protocol) resp.Value {
	var list []resp.Value
	for _, result := range results {
		if fields := n.resultFields(r, &result, p); p == resp.RESP3 {
			list = append(list, resp.Map(fields...))
		} else {
			list = append(list, fields...)
		}
	}
	return resultsReply(total, list, p)
}

// resultFields returns the parts of one result. In RESP3 each follows its name.
func (n notation) resultFields(r *search.Request, result *search.Result, p resp.Protocol) (list []resp.Value) {
	add := func(name string, v resp.Value) {
		if p == resp.RESP3 {
			list = append(list, resp.Simple(name))
		}
		list = append(list, v)
	}
	if add("id", resp.Bulk(result.Key)); r.WithScores {
		add("score", n.double(result.Score))
	}
	if r.WithSortKeys {
		add("sortkey", sortKeyReply(result.SortKey))
	}
	if !r.NoContent {
		add("extra_attributes", propertiesReply(result.Properties))
	}
	if p == resp.RESP3 {
		add("values", resp.Array())
	}
	return list
}

// sortKeyReply marks a number with # and a text with $.
func sortKeyReply(v search.Value) resp.Value {
	switch v.Kind {
	case search.NumberValue:
		return resp.BulkString("#" + strconv.FormatFloat(v.Number, 'g', 17, 64))
	case search.TextValue:
		return resp.BulkString("$" + v.Text)
	}
	return resp.Null()
}

// resultsReply is the frame of the replies to FT.SEARCH and FT.AGGREGATE.
func resultsReply(total int, results []resp.Value, p resp.Protocol) resp.Value {
	if p != resp.RESP3 {
		return resp.Array(append([]resp.Value{resp.Int(int64(total))}, results...)...)
	}
	return resp.Map(
		resp.Simple("attributes"), resp.Array(),
		resp.Simple("format"), resp.Simple("STRING"),
		resp.Simple("results"), resp.Array(results...),
		resp.Simple("total_results"), resp.Int(int64(total)),
		resp.Simple("warning"), resp.Array())
}

func propertiesReply(properties []search.Property) resp.Value {
	pairs := make([]resp.Value, 0, 2*len(properties))
	for _, p := range properties {
		pairs = append(pairs, resp.BulkString(p.Name), propertyValue(p.Value))
	}
	return resp.Map(pairs...)
}

func propertyValue(v search.Value) resp.Value {
	if v.Array != "" {
		return resp.BulkString(v.Array)
	}
	switch v.Kind {
	case search.NullValue:
		return resp.Null()
	case search.ListValue:
		list := make([]resp.Value, len(v.List))
		for i, item := range v.List {
			list[i] = propertyValue(item)
		}
		return resp.Array(list...)
	}
	return resp.BulkString(v.String())
}

func ftTagVals(c *ReadCall) (resp.Value, error) {
	return c.readIndex(errIndexUnknown, func(x *search.Index, source search.Source) (resp.Value, error) {
		tags, err := x.TagValues(source, string(c.At(2)))
		return resp.Set(bulkStrings(tags)...), err
	})
}

func bulkStrings(texts []string) []resp.Value {
	list := make([]resp.Value, len(texts))
	for i, text := range texts {
		list[i] = resp.BulkString(text)
	}
	return list
}

func ftList(c *ReadCall) (resp.Value, error) {
	return resp.Set(bulkStrings(c.View.Indexes().Names())...), nil
}

func ftConfig(c *ReadCall) (resp.Value, error) {
	if !c.Is(1, "GET") {
		return resp.None, Error("FT.CONFIG supports only GET")
	}
	var list []resp.Value
	for _, setting := range [][2]string{
		{"DEFAULT_DIALECT", "1"}, {"DEFAULT_SCORER", "BM25STD"}, {"MAXAGGREGATERESULTS", strconv.Itoa(search.ResultsMax)},
		{"MAXSEARCHRESULTS", strconv.Itoa(search.ResultsMax)}, {"MINPREFIX", "1"}, {"ON_TIMEOUT", "fail"}, {"TIMEOUT", "0"},
	} {
		if !glob.MatchFold(c.At(2), []byte(setting[0])) {
			continue
		}
		if pair := bulkStrings(setting[:]); c.Proto == resp.RESP3 {
			list = append(list, pair...)
		} else {
			list = append(list, resp.Array(pair...))
		}
	}
	if c.Proto == resp.RESP3 {
		return resp.Map(list...), nil
	}
	return resp.Array(list...), nil
}
