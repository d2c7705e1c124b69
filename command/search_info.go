package command

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

// infoPairs collects the names and values of a map in FT.INFO.
type infoPairs []resp.Value

func (p *infoPairs) add(name string, v resp.Value) { *p = append(*p, resp.Simple(name), v) }
func (p *infoPairs) addText(name, text string)     { p.add(name, resp.BulkString(text)) }
func (p *infoPairs) addCount(name string, n int)   { p.add(name, resp.Int(int64(n))) }

func (n notation) megabytes(bytes int64) resp.Value { return n.double(float64(bytes) / (1 << 20)) }

// addZeros adds the same zero for each of several names.
func (p *infoPairs) addZeros(zero resp.Value, names string) {
	for name := range strings.FieldsSeq(names) {
		p.add(name, zero)
	}
}

func ftInfo(c *ReadCall) (resp.Value, error) {
	return c.readIndex(errIndexUnknown, func(x *search.Index, source search.Source) (resp.Value, error) {
		return c.notation().indexInfo(x, x.Count(source), c.Proto), nil
	})
}

// indexInfo has the fields of RediSearch 2.6 in their order, because node-redis 4 reads them by
// position. Newer fields follow.
func (n notation) indexInfo(x *search.Index, census search.Census, p resp.Protocol) resp.Value {
	var info, gc, cursors, failures infoPairs
	attributes := make([]resp.Value, len(x.Fields))
	for i := range x.Fields {
		attributes[i] = n.attributeInfo(x, &x.Fields[i], p)
	}
	gc.addZeros(resp.Double(0), "bytes_collected total_ms_run total_cycles average_cycle_time_ms last_run_time_ms "+
		"gc_numeric_trees_missed gc_blocks_denied")
	cursors.addZeros(resp.Int(0), "global_idle global_total index_capacity index_total")
	failures.addCount("indexing failures", census.Failures)
	failures.addText("last indexing error", cmp.Or(census.LastError, "N/A"))
	failures.addText("last indexing error key", cmp.Or(census.LastKey, "N/A"))

	info.addText("index_name", x.Name)
	info.add("index_options", resp.Array())
	info.add("index_definition", n.definitionInfo(x))
	info.add("attributes", resp.Array(attributes...))
	info.addCount("num_docs", census.Documents)
	info.addCount("max_doc_id", census.Documents)
	info.addCount("num_terms", 0)
	info.addCount("num_records", census.Size.Postings)
	info.add("inverted_sz_mb", n.megabytes(census.Size.Terms))
	info.add("vector_index_sz_mb", n.megabytes(census.Size.Vectors))
	info.addCount("total_inverted_index_blocks", 0)
	info.addZeros(resp.Double(0), "offset_vectors_sz_mb doc_table_size_mb")
	info.add("sortable_values_size_mb", n.megabytes(census.Size.Sorting))
	info.add("key_table_size_mb", n.megabytes(census.Size.Keys))
	info.addZeros(resp.Double(0), "records_per_doc_avg bytes_per_record_avg offsets_per_term_avg offset_bits_per_record_avg")
	info.addCount("hash_indexing_failures", census.Failures)
	info.addCount("indexing", 0) // in Redis, results are incomplete until this is 0; ours never are
	info.add("percent_indexed", resp.Double(1))
	info.add("gc_stats", resp.Map(gc...))
	info.add("cursor_stats", resp.Map(cursors...))
	if x.Stopwords != nil {
		info.add("stopwords_list", resp.Array(bulkStrings(x.Stopwords)...))
	}
	info.add("total_index_memory_sz_mb", n.megabytes(census.Size.Total))
	info.add("total_indexing_time", resp.Double(0))
	info.addZeros(resp.Int(0), "number_of_uses cleaning")
	info.add("Index Errors", resp.Map(failures...))
	info.addText("index_state", string(census.State))
	return resp.Map(info...)
}

func (n notation) definitionInfo(x *search.Index) resp.Value {
	var info infoPairs
	if x.OnJSON {
		info.addText("key_type", "JSON")
	} else {
		info.addText("key_type", "HASH")
	}
	info.add("prefixes", resp.Array(bulkStrings(x.Prefixes)...))
	if x.Filter != "" {
		info.addText("filter", x.Filter)
	}
	if x.Language != search.DefaultLanguage {
		info.addText("default_language", x.Language)
	}
	if info.add("default_score", n.double(x.Score)); x.ScoreField != "" {
		info.addText("score_field", x.ScoreField)
	}
	return resp.Map(info...)
}

// attributeInfo describes a field. Its flags follow the pairs in RESP2, and are a list in RESP3.
func (n notation) attributeInfo(x *search.Index, f *search.Field, p resp.Protocol) resp.Value {
	var info infoPairs
	info.addText("identifier", f.Identifier)
	info.addText("attribute", f.Name)
	info.addText("type", string(f.Type))
	switch f.Type {
	case search.Text:
		info.add("WEIGHT", n.double(f.Weight))
	case search.Tag:
		info.addText("SEPARATOR", f.Separator)
	case search.Vector:
		info.addVector(&f.Vector)
	}
	var flags []resp.Value
	for _, flag := range []struct {
		name string
		set  bool
	}{
		{"CASESENSITIVE", f.CaseSensitive}, {"SORTABLE", f.Sortable}, {"UNF", f.Sortable && !x.IsNormalized(f)}, {"NOSTEM", f.NoStem},
		{"NOINDEX", f.NoIndex}, {"WITHSUFFIXTRIE", f.SuffixTrie}, {"INDEXEMPTY", f.IndexEmpty}, {"INDEXMISSING", f.IndexMissing},
	} {
		if flag.set {
			flags = append(flags, resp.Simple(flag.name))
		}
	}
	if p != resp.RESP3 {
		return resp.Array(append(info, flags...)...)
	}
	info.add("flags", resp.Array(flags...))
	return resp.Map(info...)
}

func (p *infoPairs) addVector(v *search.VectorOptions) {
	p.addText("algorithm", v.Algorithm)
	p.addText("data_type", v.Type)
	p.addCount("dim", v.Dimensions)
	p.addText("distance_metric", v.Metric)
	for _, option := range v.Tuning {
		name := option[0]
		if name != "M" {
			name = strings.ToLower(name)
		}
		if n, err := strconv.Atoi(option[1]); err == nil {
			p.addCount(name, n)
		} else {
			p.addText(name, option[1])
		}
	}
}
