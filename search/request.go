package search

import (
	"math"
	"slices"
)

// queryOptions are the options that FT.SEARCH and FT.AGGREGATE share.
type queryOptions struct {
	account Account // pays for parsing

	dialect     int
	params      map[string]string
	verbatim    bool   // words are not stemmed
	language    string // of the query, if it is given
	noStopwords bool
	fullScan    bool // the search walks, even if there is an Inverted
	slop        int
	inOrder     bool
	inFields    []string    // if not empty, words are searched only in these
	filters     []condition // further conditions
	scorer      string
	tanhFactor  int
}

func defaultQueryOptions(account Account) queryOptions {
	return queryOptions{account: account, dialect: 1, slop: anySlop, scorer: "BM25STD", tanhFactor: tanhFactorDefault}
}

// parse parses the arguments of an option. It returns false if the option is not a shared one.
func (o *queryOptions) parse(a *arguments, option string) bool {
	switch option {
	case "DIALECT":
		o.dialect = a.integer(option, 1, 4)
	case "PARAMS":
		o.params = map[string]string{}
		a.counted(option, func(l *arguments) {
			name := l.text(option)
			if _, exists := o.params[name]; exists {
				l.fail(errorf("Duplicate parameter `%.100s`", name))
			}
			o.params[name] = l.text(option)
		})
	case "VERBATIM":
		o.verbatim = true
	case "NOSTOPWORDS":
		o.noStopwords = true
	case "FULLSCAN":
		o.fullScan = true
	case "SLOP":
		o.slop = a.integer(option, -1, anySlop)
		if o.slop < 0 {
			o.slop = anySlop
		}
	case "INORDER":
		o.inOrder = true
	case "INFIELDS":
		o.inFields = a.list(option, fieldsMax)
	case "LANGUAGE":
		o.language = parseLanguage(a)
	case "SCORER":
		o.scorer = a.keyword(option)
	case "BM25STD_TANH_FACTOR":
		o.tanhFactor = a.integer(option, 1, tanhFactorMax)
	case "TIMEOUT": // Redis would return partial results; ours are complete, or an error
		a.integer(option, 0, math.MaxInt)
	case "WITHCOUNT", "WITHOUTCOUNT": // the count is always exact
	case "WITHPAYLOADS", "WITHSORTKEYS", "SUMMARIZE", "HIGHLIGHT", "EXPANDER", "EXPLAINSCORE", "PAYLOAD", "FORMAT":
		a.fail(unsupported(option))
	default:
		return false
	}
	return true
}

// chooseRanking reports whether the scores of a query's results have to be computed from its words.
// If so, it sets the scorer of the query.
func (o *queryOptions) chooseRanking(q *query, usesScores bool) (ranks bool, err error) {
	if !usesScores || o.scorer == "DOCSCORE" || !hasWords(q.root) {
		return false, nil
	}
	q.scorer, err = o.namedScorer()
	return err == nil, err
}

func (o *queryOptions) allowsField(name string) bool {
	return len(o.inFields) == 0 || slices.Contains(o.inFields, name)
}

// textFields returns the fields in which a word is searched unless the query names some.
func (o *queryOptions) textFields(x *Index) (list []int) {
	for i, f := range x.Fields {
		if f.Type == Text && !f.NoIndex && o.allowsField(f.Name) {
			list = append(list, i)
		}
	}
	return list
}

// Request is a parsed FT.SEARCH.
type Request struct {
	NoContent    bool
	WithScores   bool
	WithSortKeys bool

	queryOptions
	index         *Index
	query         *query
	returned      []projection // nil means all properties
	sortBy        string
	descending    bool
	offset, count int
	ranks         bool // see chooseRanking
	markup        markup
}

// ParseRequest parses the arguments of FT.SEARCH that follow the index: the query and its options.
func ParseRequest(x *Index, args [][]byte, account Account) (r *Request, err error) {
	defer recoverError(&err)
	r = &Request{queryOptions: defaultQueryOptions(account), index: x, count: 10}
	a := requestArgumentsOf(args, account)
	text := a.text("FT.SEARCH")
	for a.more() {
		r.parseOption(a)
	}
	if a.err != nil {
		return nil, a.err
	}
	if r.query, err = parseQuery(x, text, &r.queryOptions); err != nil {
		return nil, err
	}
	if r.sortBy != "" && r.query.yield(r.sortBy) < 0 {
		if i := x.field(r.sortBy); i < 0 || x.Fields[i].Type == Vector {
			return nil, errorf("Property `%.100s` not loaded nor in schema", r.sortBy)
		}
	}
	r.ranks, err = r.chooseRanking(r.query, (r.ordersByScore() || r.WithScores) && r.count > 0)
	return r, err
}

func (r *Request) ordersByScore() bool { return r.sortBy == "" && r.query.nearest == nil }

func (r *Request) parseOption(a *arguments) {
	switch option := a.keyword(""); option {
	case "NOCONTENT":
		r.NoContent = true
	case "WITHSCORES":
		r.WithScores = true
	case "WITHSORTKEYS":
		r.WithSortKeys = true
	case "RETURN":
		r.returned = parseProjections(a, option, r.index)
		r.NoContent = r.NoContent || len(r.returned) == 0
	case "SORTBY":
		r.sortBy = propertyName(a.text(option))
		r.descending = !a.accept("ASC") && a.accept("DESC")
	case "LIMIT":
		r.offset, r.count = parseLimit(a)
	case "HIGHLIGHT":
		r.markup.parseHighlight(a)
	case "SUMMARIZE":
		r.markup.parseSummarize(a)
	case "INKEYS":
		keys := keySet{}
		a.counted(option, func(l *arguments) { keys[l.text(option)] = true })
		r.filters = append(r.filters, keys)
	case "FILTER":
		p, field := r.filterParser(a, option)
		if lo, hi := a.text(option), a.text(option); a.err == nil {
			r.filters = append(r.filters, p.numberRange(field, lo, hi))
		}
	case "GEOFILTER":
		p, field := r.filterParser(a, option)
		if tokens := []string{a.text(option), a.text(option), a.text(option), a.text(option)}; a.err == nil {
			r.filters = append(r.filters, p.circle(field, tokens))
		}
	default:
		if !r.parse(a, option) {
			a.fail(errorf("Unknown argument `%s`", option))
		}
	}
}

// filterParser consumes the field of FILTER or GEOFILTER, which predate the same conditions in the
// query language.
func (r *Request) filterParser(a *arguments, option string) (p *queryParser, field int) {
	return &queryParser{queryOptions: &r.queryOptions, index: r.index}, r.index.field(a.text(option))
}

func parseLimit(a *arguments) (offset, count int) {
	offset, count = a.integer("LIMIT", 0, math.MaxInt32), a.integer("LIMIT", 0, math.MaxInt)
	if count > ResultsMax {
		a.fail(errorf("LIMIT exceeds maximum of %d", ResultsMax))
	}
	return offset, count
}
