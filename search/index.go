package search

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/internal/jsondoc"
)

// Index is the definition of an index: which keys are its documents, and which fields they have. It
// parses its paths when they are first used, so goroutines cannot share it.
type Index struct {
	Name       string
	OnJSON     bool     // its documents are JSON values, and not hashes
	Prefixes   []string // as given; never empty
	Stopwords  []string // in lower case; nil means the default list
	Language   string   // of the stemmer, in lower case
	Filter     string   // an expression that documents have to satisfy; may be empty
	Score      float64  // of a document that has no ScoreField
	ScoreField string
	Fields     []Field

	filter      *indexFilter // nil without FILTER
	scorePath   *lazyPath
	definition  []byte // see Encode
	parsedBytes int    // see DefinitionBytes
}

// FieldType is the type of a field, as FT.CREATE names it.
type FieldType string

// The types of fields.
const (
	Text    FieldType = "TEXT"
	Tag     FieldType = "TAG"
	Numeric FieldType = "NUMERIC"
	Geo     FieldType = "GEO"
	Vector  FieldType = "VECTOR"
)

// Field is one attribute of a schema.
type Field struct {
	Identifier string // the field of a hash, or a JSON path
	Name       string // as queries name it
	Type       FieldType

	Weight    float64 // of a Text
	Separator string  // of a Tag: one byte, or empty if values are not split
	Vector    VectorOptions

	CaseSensitive, NoStem, Sortable, Unnormalized, NoIndex, SuffixTrie, IndexEmpty, IndexMissing bool

	path *lazyPath
}

// VectorOptions describe the values of a Vector field.
type VectorOptions struct {
	Algorithm, Type, Metric string
	Dimensions              int
	Tuning                  [][2]string // options of approximate algorithms; they are only reported
}

// ParseIndex parses the arguments of FT.CREATE that follow the name.
func ParseIndex(name string, args [][]byte) (*Index, error) {
	return parseIndex(name, &arguments{rest: args})
}

// DefinitionBytes returns an upper bound for the memory that arguments of FT.CREATE or FT.ALTER
// take when they are parsed. Any of them may be a path.
func DefinitionBytes(args [][]byte) (bytes int) {
	for _, arg := range args {
		bytes += jsondoc.ParsedBytes(arg) + 2*len(arg)
	}
	return bytes
}

// ParsedBytes is DefinitionBytes for the whole definition.
func (in *Index) ParsedBytes() int { return in.parsedBytes }

func parseIndex(name string, a *arguments) (*Index, error) {
	x, args := &Index{Name: name, Language: DefaultLanguage, Score: 1}, a.rest
	for a.more() && a.peek() != "SCHEMA" {
		x.parseOption(a)
	}
	if !a.accept("SCHEMA") {
		a.fail(Error("No schema found"))
	}
	if len(x.Prefixes) == 0 {
		x.Prefixes = []string{""}
	}
	if x.OnJSON && x.ScoreField != "" {
		x.scorePath = parseFieldPath(a, x.ScoreField)
	}
	if x.filter != nil && a.err == nil {
		if err := x.filter.parse(x.Filter); err != nil {
			a.fail(err)
		}
	}
	return x, x.parseFields(a, args)
}

// Alter adds the fields in the arguments of FT.ALTER that follow SCHEMA ADD. After an error the
// Index must be discarded.
func (in *Index) Alter(args [][]byte) error { return in.parseFields(&arguments{rest: args}, args) }

func (in *Index) parseOption(a *arguments) {
	switch option := a.keyword(""); option {
	case "ON":
		on := a.keyword(option)
		in.OnJSON = on == "JSON"
		if !in.OnJSON && on != "HASH" {
			a.fail(Error("Invalid rule type"))
		}
	case "PREFIX":
		in.Prefixes = a.list(option, prefixesMax)
	case "STOPWORDS":
		in.Stopwords = a.list(option, stopwordsMax)
		for i, word := range in.Stopwords {
			in.Stopwords[i] = string(appendLower(nil, []byte(word)))
		}
	case "SCORE":
		in.Score = a.number(option, 0, 1)
	case "SCORE_FIELD":
		in.ScoreField = a.text(option)
	case "LANGUAGE":
		in.Language = parseLanguage(a)
	case "FILTER":
		in.Filter, in.filter = a.text(option), &indexFilter{}
	case "MAXTEXTFIELDS", "NOHL": // they only affect the memory of an index, and highlighting
	case "LANGUAGE_FIELD", "PAYLOAD_FIELD", "TEMPORARY", "NOOFFSETS", "NOFIELDS", "NOFREQS", "SKIPINITIALSCAN", "INDEXALL":
		a.fail(unsupported(option))
	default:
		a.fail(errorf("Unknown argument `%s`", option))
	}
}

// NeedsRelease5 reports whether the definition has an option that release 0.4.0 refuses.
func (in *Index) NeedsRelease5() bool { return in.filter != nil || in.Language != DefaultLanguage }

// parseFields parses the rest of a as fields, and adds all of the command's args to the definition.
func (in *Index) parseFields(a *arguments, args [][]byte) error {
	if !a.more() {
		a.fail(Error("Fields arguments are missing"))
	}
	for a.more() {
		f := in.parseField(a)
		if in.field(f.Name) >= 0 {
			a.fail(errorf("Duplicate field in schema - %.100s", f.Name))
		}
		in.Fields = append(in.Fields, f)
		if len(in.Fields) > fieldsMax {
			a.fail(errorf("Schema is limited to %d fields", fieldsMax))
		}
	}
	if a.err != nil {
		return a.err
	}
	in.parsedBytes += DefinitionBytes(args)
	in.definition = binary.AppendUvarint(in.definition, uint64(len(args)))
	for _, arg := range args {
		in.definition = append(binary.AppendUvarint(in.definition, uint64(len(arg))), arg...)
	}
	return nil
}

func (in *Index) parseField(a *arguments) (f Field) {
	f.Identifier, f.Weight = a.text("SCHEMA"), 1
	f.Name = f.Identifier
	if a.accept("AS") {
		f.Name = a.text("AS")
	}
	if !a.more() {
		a.fail(errorf("Field `%.100s` does not have a type", f.Name))
	}
	if in.OnJSON {
		f.path = parseFieldPath(a, f.Identifier)
	}
	switch f.Type = FieldType(a.keyword("SCHEMA")); f.Type {
	case Text, Numeric, Geo:
	case Tag:
		if !in.OnJSON {
			f.Separator = ","
		}
	case Vector:
		f.Vector = parseVectorOptions(a)
	case "GEOSHAPE":
		a.fail(unsupported("GEOSHAPE"))
	default:
		a.fail(errorf("Invalid field type for field `%.100s`", f.Name))
	}
	for f.parseOption(a) {
	}
	return f
}

// parseOption parses one option of a field. It returns false if the next field begins.
func (f *Field) parseOption(a *arguments) bool {
	hasText := f.Type == Text || f.Type == Tag
	switch {
	case f.Type == Text && a.accept("WEIGHT"):
		f.Weight = a.number("WEIGHT", 0, math.MaxFloat32)
	case f.Type == Text && a.accept("NOSTEM"):
		f.NoStem = true
	case f.Type == Text && a.accept("PHONETIC"):
		a.fail(unsupported("PHONETIC"))
	case f.Type == Tag && a.accept("SEPARATOR"):
		f.Separator = a.text("SEPARATOR")
		if len(f.Separator) != 1 {
			a.fail(errorf("Tag separator must be a single character. Got `%.100s`", f.Separator))
		}
	case f.Type == Tag && a.accept("CASESENSITIVE"):
		f.CaseSensitive = true
	case hasText && a.accept("WITHSUFFIXTRIE"):
		f.SuffixTrie = true
	case hasText && a.accept("INDEXEMPTY"):
		f.IndexEmpty = true
	case a.accept("INDEXMISSING"):
		f.IndexMissing = true
	case f.Type != Vector && a.accept("SORTABLE"):
		f.Sortable = true
	case f.Sortable && a.accept("UNF"):
		f.Unnormalized = true
	case a.accept("NOINDEX"):
		f.NoIndex = true
	default:
		return false
	}
	return true
}

func parseVectorOptions(a *arguments) (v VectorOptions) {
	v.Algorithm = a.keyword("VECTOR")
	if v.Algorithm != "FLAT" && v.Algorithm != "HNSW" && v.Algorithm != "SVS-VAMANA" {
		a.fail(Error("Bad arguments for vector similarity algorithm: Unknown argument"))
	}
	a.counted("vector similarity number of parameters", func(l *arguments) {
		switch option := l.keyword(""); option {
		case "TYPE":
			v.Type = l.keyword(option)
			if componentBytes(v.Type) == 0 {
				l.fail(errorf("Bad arguments for vector similarity %s index `TYPE`: Unknown argument", v.Algorithm))
			}
		case "DIM":
			v.Dimensions = l.integer(option, 1, dimensionsMax)
		case "DISTANCE_METRIC":
			v.Metric = l.keyword(option)
			if v.Metric != "COSINE" && v.Metric != "L2" && v.Metric != "IP" {
				l.fail(errorf("Bad arguments for vector similarity %s index `DISTANCE_METRIC`: Unknown argument", v.Algorithm))
			}
		case "COMPRESSION", "RERANK":
			v.Tuning = append(v.Tuning, [2]string{option, l.text(option)})
		case "INITIAL_CAP", "BLOCK_SIZE", "M", "EF_CONSTRUCTION", "EF_RUNTIME", "EPSILON", "GRAPH_MAX_DEGREE", "CONSTRUCTION_WINDOW_SIZE",
			"SEARCH_WINDOW_SIZE", "TRAINING_THRESHOLD", "REDUCE":
			v.Tuning = append(v.Tuning, [2]string{option, formatNumber(l.number(option, 0, math.MaxFloat64))})
		default:
			l.fail(errorf("Bad arguments for algorithm %s: %s", v.Algorithm, option))
		}
	})
	if v.Type == "" || v.Dimensions == 0 || v.Metric == "" {
		a.fail(errorf("Missing mandatory parameter: cannot create %s index without specifying TYPE, DIM and DISTANCE_METRIC", v.Algorithm))
	}
	return v
}

// field returns the position of the field that queries call name, or -1.
func (in *Index) field(name string) int {
	for i := range in.Fields {
		if in.Fields[i].Name == name {
			return i
		}
	}
	return -1
}

// IsNormalized reports whether aggregations see a field in lower case. Other sortable fields have
// the flag UNF in Redis, even if it was not given.
func (in *Index) IsNormalized(f *Field) bool {
	return f.Sortable && !f.Unnormalized && !f.CaseSensitive && f.Type != Numeric && !in.OnJSON
}

// DisjointPrefixes returns the prefixes in order, without those that another one covers.
func (in *Index) DisjointPrefixes() (list []string) {
	for _, prefix := range slices.Sorted(slices.Values(in.Prefixes)) {
		if len(list) == 0 || !strings.HasPrefix(prefix, list[len(list)-1]) {
			list = append(list, prefix)
		}
	}
	return list
}

// Encode returns the definition for storage: the arguments of FT.CREATE, and then those of each
// FT.ALTER. Each list is a count and the arguments, each with its length; numbers are uvarints.
func (in *Index) Encode() string { return string(in.definition) }

var errDamaged error = Error("The definition of the index is damaged")

// Decode is the inverse of Encode.
func Decode(name, definition string) (*Index, error) {
	lists, err := splitDefinition(definition)
	if err != nil {
		return nil, err
	}
	x, err := parseIndex(name, &arguments{rest: lists[0], isStored: true})
	for _, args := range lists[1:] {
		if err == nil {
			err = x.parseFields(&arguments{rest: args, isStored: true}, args)
		}
	}
	return x, err
}

// Commands returns the FT.CREATE and FT.ALTER commands that have made an encoded definition.
func Commands(name, definition string) ([][][]byte, error) {
	lists, err := splitDefinition(definition)
	head := [][]byte{[]byte("FT.CREATE"), []byte(name)}
	for i, args := range lists {
		lists[i] = slices.Concat(head, args)
		head = [][]byte{[]byte("FT.ALTER"), []byte(name), []byte("SCHEMA"), []byte("ADD")}
	}
	return lists, err
}

// splitDefinition returns the lists of arguments of an encoded definition. There is at least one.
func splitDefinition(definition string) (lists [][][]byte, err error) {
	b := []byte(definition)
	length := func() int {
		n, size := binary.Uvarint(b)
		if size <= 0 || n > uint64(len(b)-size) {
			b, err = nil, errDamaged
			return 0
		}
		b = b[size:]
		return int(n)
	}
	for lists == nil || len(b) > 0 {
		args := make([][]byte, length())
		for i := range args {
			n := length()
			args[i], b = b[:n], b[n:]
		}
		if err != nil {
			return nil, err
		}
		lists = append(lists, args)
	}
	return lists, nil
}
