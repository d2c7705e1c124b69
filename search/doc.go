// Package search implements Redis' query engine: schemas, the query language, ranking, vector
// distances, aggregation and the inverted index. It knows neither storage nor RESP, and starts no
// goroutines.
//
// A search is defined as a walk: it tests each document with the prefixes of its index against the
// query. If the Source has an Inverted, the search reads far fewer documents, and gets exactly the
// same results: see docs/design/search.md.
//
//	index.go      FT.CREATE and FT.ALTER, with index_filter.go
//	request.go    the options of FT.SEARCH
//	query.go      the query language; query_field.go has the conditions on single fields
//	document.go   from stored values to tags, words, numbers, points and vectors
//	text.go       words and patterns; stem.go has the languages
//	match.go      whether a document matches
//	search.go     the walk, scores and order
//	inverted.go   the index, made of segment.go by segment_build.go and segment_merge.go
//	quantize.go   the vectors of the index
//	match_segment.go, search_indexed.go   match.go and search.go for segments
//	scorers.go    TFIDF and the other scorers besides BM25
//	highlight.go  HIGHLIGHT and SUMMARIZE
//	explain.go    FT.EXPLAIN
//	aggregate.go  FT.AGGREGATE, with expression.go, dates.go, reduce.go and cursors.go
//	hybrid.go     FT.HYBRID, with hybrid_request.go
//	parts.go      the results of several shards, with parts_encoding.go
//
// Definitions are parsed in apply, and stored as their arguments. So ParseIndex and Index.Alter may
// only change with a semantics version, and must always accept what they once accepted. Everything
// else runs on one node. Products are converted to float64 explicitly, which keeps the compiler
// from fusing operations, so that all processors compute the same distances and scores.
package search

import "fmt"

// Limits.
const (
	fieldsMax     = 1024    // of an index, as in Redis
	prefixesMax   = 1024    // of an index
	stopwordsMax  = 1024    // of an index, as in Redis
	dimensionsMax = 1 << 15 // of a vector

	// DefinitionBytesMax limits the memory of one parsed definition: see DefinitionBytes.
	DefinitionBytesMax = 32 << 20

	queryBytesMax = 4 << 20 // of a query or an expression
	conditionsMax = 1 << 16 // words, tags and other conditions of a query
	depthMax      = 128     // nested brackets and operators of a query or an expression
	stepsMax      = 1024    // of a pipeline of FT.AGGREGATE

	// ResultsMax is the largest number of results in one reply.
	ResultsMax = 1_000_000
)

// Error is an error reply. Like those of Redis' query engine, it has no error code.
type Error string

func (e Error) Error() string { return string(e) }

func errorf(format string, a ...any) error { return Error(fmt.Sprintf(format, a...)) }

// unsupported refuses a feature of Redis that would change the results.
func unsupported(name string) error { return errorf("%.100s is not supported", name) }

// Account counts the costs of one request: parsing it, matching documents and building its results.
// Memory is reserved before it is allocated. Both methods panic at the request's limit.
type Account interface {
	Charge(steps int)
	Reserve(bytes int)
}

// Source reads the documents of one index at one revision. For a hash, values has the values of the
// fields in names, with nil for a missing field; if names is nil, it has all fields and values in
// alternation. For a JSON document, values has only its text. The arguments of visit are valid
// until it returns.
type Source interface {
	Account
	// Walk visits the documents whose keys start with a prefix, in the order of their keys.
	Walk(prefix string, names []string, visit func(key []byte, values [][]byte))
	// Load visits the documents at keys that Walk has visited, in the given order.
	Load(keys [][]byte, names []string, visit func(key []byte, values [][]byte))
}
