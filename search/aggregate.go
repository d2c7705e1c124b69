package search

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
)

// Aggregation is a parsed FT.AGGREGATE: a query, and a pipeline of steps that transform its rows.
type Aggregation struct {
	WithCursor bool // the client reads the rows in pages
	Paging     Paging
	// Skipped is set by Run and Merge: the rows that LIMIT and MAX have left out since the last
	// GROUPBY.
	Skipped int

	queryOptions
	index     *Index
	query     *query
	addScores bool
	ranks     bool // see chooseRanking
	loader    loader
	steps     []step

	available  map[string]bool // while parsing: the properties of the rows after the last step
	grouped    bool            // while parsing: the rows are no longer documents
	loadsScore bool            // while parsing: the score needs neither ADDSCORES nor LOAD
}

// row is the properties of a document or a group.
type row []Property

func (r row) get(name string) Value {
	for i := range r {
		if r[i].Name == name {
			return r[i].Value
		}
	}
	return Value{}
}

func (r row) set(name string, v Value) row {
	if i := slices.IndexFunc(r, func(p Property) bool { return p.Name == name }); i >= 0 {
		r[i].Value = v
		return r
	}
	return append(r, Property{name, v})
}

// step transforms rows. It panics with an Error if an expression fails.
type step func(rows []row, source Source) []row

// scoreProperty is the name of the score that ADDSCORES adds, and keyProperty that of the key.
const (
	scoreProperty = "__score"
	keyProperty   = "__key"
)

// ParseAggregation parses the arguments of FT.AGGREGATE that follow the index.
func ParseAggregation(x *Index, args [][]byte, account Account) (g *Aggregation, err error) {
	defer recoverError(&err)
	g = newAggregation(x, account)
	a := requestArgumentsOf(args, account)
	text := a.text("FT.AGGREGATE")
	addSteps := parseSteps(a, g.parseOption)
	if a.err != nil {
		return nil, a.err
	}
	if g.query, err = parseQuery(x, text, &g.queryOptions); err != nil {
		return nil, err
	}
	g.available[scoreProperty] = g.addScores
	for _, y := range g.query.yields {
		g.available[y.name] = true
	}
	addSteps()
	g.ranks, err = g.chooseRanking(g.query, g.addScores)
	return g, err
}

func newAggregation(x *Index, account Account) *Aggregation {
	return &Aggregation{
		queryOptions: defaultQueryOptions(account), index: x, loader: loader{index: x, aggregates: true}, available: map[string]bool{},
	}
}

// parseSteps parses the remaining arguments, and returns a function that adds their steps. Steps
// name the query's distances, and the query needs PARAMS, which may come last.
func parseSteps(a *arguments, parseOption func(*arguments) (add func())) (addAll func()) {
	var list []func()
	for a.more() {
		if add := parseOption(a); add != nil {
			list = append(list, add)
		}
		if len(list) > stepsMax {
			a.fail(errorf("The pipeline has more than %d steps", stepsMax))
		}
	}
	return func() {
		for _, add := range list {
			add()
		}
	}
}

// parseOption parses an option or a step. For a step it returns a function that adds it.
func (ag *Aggregation) parseOption(a *arguments) (add func()) {
	switch option := a.keyword(""); option {
	case "ADDSCORES":
		ag.addScores = true
	case "WITHCURSOR":
		ag.WithCursor, ag.Paging = true, parsePaging(a)
	case "LOAD":
		return ag.parseLoad(a)
	case "APPLY":
		text := a.text(option)
		name := text
		if a.accept("AS") {
			name = a.text("AS")
		}
		return func() { ag.addApply(text, name) }
	case "FILTER":
		text := a.text(option)
		return func() { ag.addFilter(text) }
	case "GROUPBY":
		return ag.parseGroupBy(a)
	case "SORTBY":
		ag.account.Charge(len(a.rest))
		return ag.parseSortBy(a, a.hasKeyword("LIMIT"))
	case "LIMIT":
		offset, count := parseLimit(a)
		addSort := func() {}
		if a.accept("SORTBY") { // in Redis the two are one step, in either order
			addSort = ag.parseSortBy(a, true)
		}
		return func() {
			addSort()
			ag.addLimit(offset, count)
		}
	default:
		if !ag.parse(a, option) {
			a.fail(errorf("Unknown argument `%s`", option))
		}
	}
	return nil
}

func (ag *Aggregation) parseLoad(a *arguments) (add func()) {
	var list []projection
	all := a.accept("*")
	if !all {
		list = parseProjections(a, "LOAD", ag.index)
	}
	return func() {
		if ag.grouped {
			panic(Error("LOAD cannot be applied after projectors or reducers"))
		}
		ag.loader.all = ag.loader.all || all
		for _, p := range list {
			ag.load(p)
		}
	}
}

func (ag *Aggregation) load(p projection) {
	if ag.available[p.name] {
		if i := slices.IndexFunc(ag.loader.projections, func(other projection) bool { return other.name == p.name }); i >= 0 {
			ag.loader.projections[i].inLowerCase = false
		}
		return
	}
	if len(ag.loader.projections) == fieldsMax {
		panic(errorf("LOAD takes at most %d properties", fieldsMax))
	}
	ag.available[p.name], ag.loader.projections = true, append(ag.loader.projections, p)
}

// require makes a property available to the next step. Fields of the schema need no LOAD. As in
// Redis, a step then gets the value of a sortable field in the form in which it is sorted.
func (ag *Aggregation) require(name string) {
	switch {
	case ag.available[name]:
	case !ag.grouped && (ag.index.field(name) >= 0 || ag.loader.all || name == keyProperty || name == scoreProperty && ag.loadsScore):
		p, i := ag.index.project(name), ag.index.field(name)
		p.inLowerCase = i >= 0 && !ag.loader.all && ag.index.IsNormalized(&ag.index.Fields[i])
		ag.load(p)
	default:
		panic(errorf("Property `%.100s` not loaded nor in pipeline", name))
	}
}

func (ag *Aggregation) addApply(text, name string) {
	evaluate := parseExpression(text, &ag.queryOptions, ag.require)
	ag.available[name] = true
	ag.steps = append(ag.steps, func(rows []row, source Source) []row {
		for i, r := range rows {
			source.Charge(len(text) * (1 + len(r)/bytesPerStep))
			v := evaluate(r, source)
			source.Reserve(v.size())
			rows[i] = r.set(name, v)
		}
		return rows
	})
}

func (ag *Aggregation) addFilter(text string) {
	evaluate := parseExpression(text, &ag.queryOptions, ag.require)
	ag.steps = append(ag.steps, func(rows []row, source Source) []row {
		return slices.DeleteFunc(rows, func(r row) bool {
			source.Charge(len(text) * (1 + len(r)/bytesPerStep))
			return !isTrue(evaluate(r, source))
		})
	})
}

func (ag *Aggregation) addLimit(offset, count int) {
	ag.steps = append(ag.steps, func(rows []row, _ Source) []row {
		page := rows[min(offset, len(rows)):min(offset+count, len(rows))]
		ag.Skipped += len(rows) - len(page)
		return page
	})
}

// sortColumn is a property by which rows are sorted.
type sortColumn struct {
	name       string
	descending bool
}

// sortedRowsDefault is how many rows SORTBY keeps without MAX or LIMIT, as in Redis.
const sortedRowsDefault = 10

func (ag *Aggregation) parseSortBy(a *arguments, hasLimit bool) (add func()) {
	var columns []sortColumn
	a.counted("SORTBY", func(l *arguments) {
		name := propertyName(l.text("SORTBY"))
		if columns = append(columns, sortColumn{name, !l.accept("ASC") && l.accept("DESC")}); len(columns) > fieldsMax {
			l.fail(errorf("SORTBY takes at most %d properties", fieldsMax))
		}
	})
	count := 0
	if a.accept("MAX") {
		count = a.integer("MAX", 0, math.MaxInt32)
	}
	if count == 0 && !hasLimit && !ag.WithCursor {
		count = sortedRowsDefault
	}
	return func() {
		for _, c := range columns {
			ag.require(c.name)
		}
		ag.steps = append(ag.steps, func(rows []row, source Source) []row { return sortRows(rows, columns, source) })
		if count > 0 {
			ag.addLimit(0, count)
		}
	}
}

func sortRows(rows []row, columns []sortColumn, source Source) []row {
	source.Charge(len(rows) * len(columns) * stepsPerSortedRow)
	slices.SortStableFunc(rows, func(a, b row) int {
		for _, c := range columns {
			x, y := a.get(c.name), b.get(c.name)
			if steps := min(x.size(), y.size()) / bytesPerStep; steps > stepsPerSortedRow {
				source.Charge(steps)
			}
			if order := compareForSort(x, y, c.descending); order != 0 {
				return order
			}
		}
		return 0
	})
	return rows
}

func (ag *Aggregation) parseGroupBy(a *arguments) (add func()) {
	names := a.list("GROUPBY", fieldsMax)
	var reducers []reducer
	for a.accept("REDUCE") {
		if reducers = append(reducers, parseReducer(a)); len(reducers) > fieldsMax {
			a.fail(errorf("GROUPBY takes at most %d reducers", fieldsMax))
		}
	}
	return func() {
		produced := map[string]bool{}
		for i := range names {
			names[i] = propertyName(names[i])
			ag.require(names[i])
			produced[names[i]] = true
		}
		for _, r := range reducers {
			for _, input := range r.inputs {
				ag.require(input)
			}
			produced[r.name] = true
		}
		ag.available, ag.grouped = produced, true
		ag.steps = append(ag.steps, func(rows []row, source Source) []row {
			ag.Skipped = 0
			return groupRows(rows, names, reducers, source)
		})
	}
}

// groupRows returns one row for each combination of values, in the order of first appearance.
func groupRows(rows []row, names []string, reducers []reducer, source Source) (result []row) {
	var members [][]row
	var key []byte
	position := map[string]int{}
	for _, r := range rows {
		source.Charge((1 + len(names)) * (stepsPerSortedRow + len(r)))
		eachCombination(r, names, nil, func(group row) {
			key = key[:0]
			for _, p := range group {
				source.Charge(p.size() / bytesPerStep)
				key = p.appendKey(reserve(source, key, len(p.Text)))
			}
			source.Reserve(32)
			i, ok := position[string(key)]
			if !ok {
				source.Reserve(len(key) + hitBytes*(1+len(names)))
				i, position[string(key)] = len(result), len(result)
				result, members = append(result, slices.Clone(group)), append(members, nil)
			}
			members[i] = append(members[i], r)
		})
	}
	for i := range result {
		for _, r := range reducers {
			source.Charge(r.steps(members[i]))
			v := r.reduce(members[i])
			source.Reserve(v.size())
			result[i] = result[i].set(r.name, v)
		}
	}
	return result
}

// eachCombination calls fn with the values of some properties. A row that has a list belongs to the
// group of each item.
func eachCombination(r row, names []string, chosen row, fn func(row)) {
	if len(names) == 0 {
		fn(chosen)
		return
	}
	for _, v := range r.get(names[0]).items() {
		eachCombination(r, names[1:], append(chosen, Property{names[0], v}), fn)
	}
}

// items returns the items of a list, or else the value itself.
func (v Value) items() []Value {
	if v.Kind == ListValue && len(v.List) > 0 {
		return v.List
	}
	return []Value{v}
}

// appendKey appends an encoding that is the same for equal values only.
func (v Value) appendKey(dst []byte) []byte {
	dst = append(dst, byte(v.Kind))
	switch v.Kind {
	case NumberValue:
		dst = strconv.AppendFloat(dst, v.Number+0, 'g', -1, 64) // the sum turns -0 into 0
	case TextValue:
		dst = append(binary.AppendUvarint(dst, uint64(len(v.Text))), v.Text...)
	case ListValue:
		for _, item := range v.List {
			dst = item.appendKey(dst)
		}
	}
	return append(dst, ';')
}

// Run returns the rows of the last step. The documents enter the pipeline in the order of their
// keys, or of their distances for KNN.
func (ag *Aggregation) Run(source Source) (result [][]Property, err error) {
	defer recoverError(&err)
	return ag.runSteps(ag.documentRows(newCollector(ag.index, ag.query, source, ag.ranks)), source)
}

func (ag *Aggregation) runSteps(rows []row, source Source) (result [][]Property, err error) {
	for _, s := range ag.steps {
		rows = s(rows, source)
	}
	if len(rows) > ResultsMax {
		return nil, errorf("The result has more than %d rows; add a LIMIT", ResultsMax)
	}
	for _, r := range rows {
		if !ag.grouped { // a missing field of a document is left out, but a group may be that of null
			r = slices.DeleteFunc(r, func(p Property) bool { return p.Kind == NullValue && p.Array == "" })
		}
		result = append(result, r)
	}
	return result, nil
}

func (ag *Aggregation) documentRows(c *collector) []row {
	c.collect()
	rows := make([]row, 0, len(c.hits))
	l := ag.loader
	l.source, l.asArrays = c.source, ag.dialect >= 3
	l.load(keysOf(c.hits), func(loaded []Property) {
		h := c.hits[len(rows)]
		var r row
		for i, y := range ag.query.yields {
			r = append(r, Property{y.name, h.distances[i]})
		}
		if ag.addScores {
			r = append(r, Property{scoreProperty, numberValue(h.score)})
		}
		for i, p := range l.projections {
			if p.source == keyProperty {
				loaded[i].Value = textValue(string(h.key))
			}
		}
		rows = append(rows, append(r, loaded...))
	})
	return rows
}
