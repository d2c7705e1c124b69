package search

import (
	"cmp"
	"math"
	"strconv"
	"strings"
)

// This file parses FT.HYBRID:
//
//	SEARCH query [SCORER scorer] [YIELD_SCORE_AS name]
//	VSIM @field $vector [KNN count K k | RANGE count RADIUS r] [FILTER query] [YIELD_SCORE_AS name]
//	[COMBINE RRF count [CONSTANT c] [WINDOW n] [YIELD_SCORE_AS name]]
//	[COMBINE LINEAR count [ALPHA a BETA b] [WINDOW n] [YIELD_SCORE_AS name]]
//	the steps and options of FT.AGGREGATE

// Defaults, as in Redis.
const (
	neighborsDefault   = 10
	windowDefault      = 20
	rrfConstantDefault = 60
	alphaDefault       = 0.3
	betaDefault        = 0.7
	hybridRowsDefault  = 10
)

const yieldOption = "YIELD_SCORE_AS"

// vectorClause is VSIM with its options.
type vectorClause struct {
	field, vector string
	filter        string
	hasFilter     bool
	method        string // KNN, RANGE, or "" for the default
	neighbors     int
	radius        float64 // negative unless it is given
}

// ParseHybrid parses the arguments of FT.HYBRID that follow the index.
func ParseHybrid(x *Index, args [][]byte, account Account) (h *Hybrid, err error) {
	defer recoverError(&err)
	g, a := newAggregation(x, account), requestArgumentsOf(args, account)
	g.dialect, g.loadsScore = 2, true
	h = &Hybrid{pipeline: g, window: windowDefault, constant: rrfConstantDefault, weights: [...]float64{alphaDefault, betaDefault}}
	text, vsim := h.parseSearch(a), h.parseVectorClause(a)
	hasLoad, hasLimit := false, false
	addSteps := parseSteps(a, func(a *arguments) (add func()) {
		switch option := a.peek(); option {
		case "COMBINE":
			h.parseCombine(a)
		case "NOSORT": // any order will do
			a.accept(option)
		case "WITHCURSOR", "ADDSCORES":
			a.fail(unsupported(option + " in FT.HYBRID"))
		default:
			hasLoad, hasLimit = hasLoad || option == "LOAD", hasLimit || option == "LIMIT"
			return g.parseOption(a)
		}
		return nil
	})
	if a.err != nil {
		return nil, a.err
	}
	h.searches = [...]*Request{h.newSearch(text), h.newVectorSearch(vsim)}
	r := h.searches[byText]
	if r.ranks, err = g.chooseRanking(r.query, true); err != nil {
		return nil, err
	}
	h.declareProperties(hasLoad)
	if addSteps(); !hasLimit {
		g.addLimit(0, hybridRowsDefault)
	}
	return h, nil
}

func (h *Hybrid) parseSearch(a *arguments) (query string) {
	if !a.accept("SEARCH") {
		a.fail(Error("SEARCH argument is required"))
	}
	for query = a.text("SEARCH"); ; {
		switch {
		case a.accept("SCORER"):
			h.pipeline.scorer = a.keyword("SCORER")
		case a.accept(yieldOption):
			h.scoreNames[byText] = a.text(yieldOption)
		default:
			return query
		}
	}
}

func (h *Hybrid) parseVectorClause(a *arguments) (v vectorClause) {
	if !a.accept("VSIM") {
		a.fail(Error("VSIM argument is required"))
	}
	v = vectorClause{field: propertyName(a.text("VSIM")), vector: a.text("VSIM"), filter: "*", neighbors: neighborsDefault, radius: -1}
	for {
		switch option := a.peek(); {
		case v.method == "" && (a.accept("KNN") || a.accept("RANGE")):
			v.method = option
			if a.counted(option, func(l *arguments) { h.parseVectorOption(l, &v) }); option == "RANGE" && v.radius < 0 {
				a.fail(Error("Missing required argument RADIUS"))
			}
		case !v.hasFilter && a.accept("FILTER"): // a second one is a step
			v.hasFilter, v.filter = true, parseVectorFilter(a)
		case a.accept(yieldOption):
			h.scoreNames[byVector] = a.text(yieldOption)
		default:
			return v
		}
	}
}

func (h *Hybrid) parseVectorOption(a *arguments, v *vectorClause) {
	switch option := a.keyword(""); {
	case option == "K" && v.method == "KNN":
		v.neighbors = a.integer(option, 1, math.MaxInt32)
	case option == "RADIUS" && v.method == "RANGE":
		v.radius = a.number(option, 0, math.Inf(1))
	case option == yieldOption:
		h.scoreNames[byVector] = a.text(option)
	case isVectorTuning(option):
		a.text(option)
	default:
		a.fail(errorf("Unknown argument `%s` in %s", option, v.method))
	}
}

// parseVectorFilter parses "query" or "count query [POLICY policy] [BATCH_SIZE n]". The options
// only tune an approximate search.
func parseVectorFilter(a *arguments) (query string) {
	if _, err := strconv.Atoi(a.peek()); err != nil {
		return a.text("FILTER")
	}
	a.counted("FILTER", func(l *arguments) {
		for query = l.text("FILTER"); l.more(); {
			if option := l.keyword(""); option != "POLICY" && option != "BATCH_SIZE" {
				l.fail(errorf("Unknown argument `%s` in FILTER", option))
			}
			l.text("FILTER")
		}
	})
	return query
}

func (h *Hybrid) parseCombine(a *arguments) {
	a.accept("COMBINE")
	method, weights := a.keyword("COMBINE"), 0
	h.isLinear = method == "LINEAR"
	if !h.isLinear && method != "RRF" {
		a.fail(unsupported("COMBINE " + method))
	}
	a.counted(method, func(l *arguments) {
		switch option := l.keyword(""); {
		case option == "WINDOW":
			h.window = l.integer(option, 1, ResultsMax)
		case option == yieldOption:
			h.combinedName = l.text(option)
		case option == "CONSTANT" && !h.isLinear:
			h.constant = l.number(option, 0, math.MaxFloat64)
		case option == "ALPHA" && h.isLinear:
			h.weights[byText], weights = l.number(option, -math.MaxFloat64, math.MaxFloat64), weights+1
		case option == "BETA" && h.isLinear:
			h.weights[byVector], weights = l.number(option, -math.MaxFloat64, math.MaxFloat64), weights-1
		default:
			l.fail(errorf("Unknown argument `%s` in %s", option, method))
		}
	})
	if weights != 0 {
		a.fail(Error("COMBINE LINEAR takes both ALPHA and BETA, or neither"))
	}
	if a.accept(yieldOption) {
		h.combinedName = a.text(yieldOption)
	}
}

// newSearch returns a search for the first hits of a query. It panics with an Error.
func (h *Hybrid) newSearch(text string) *Request {
	g := h.pipeline
	q, err := parseQuery(g.index, text, &g.queryOptions)
	if err != nil {
		panic(err)
	}
	if len(q.yields) > 0 {
		panic(unsupported("KNN or YIELD_DISTANCE_AS in a query of FT.HYBRID"))
	}
	return &Request{index: g.index, query: q, count: h.window}
}

// newVectorSearch treats a range as the nearest neighbors within it.
func (h *Hybrid) newVectorSearch(v vectorClause) *Request {
	r, g := h.newSearch(v.filter), h.pipeline
	p, field := &queryParser{queryOptions: &g.queryOptions, index: g.index}, g.index.field(v.field)
	if field == noField || g.index.Fields[field].Type != Vector {
		panic(errorf("VSIM needs a VECTOR field, and `%.100s` is none", v.field))
	}
	name, isParameter := strings.CutPrefix(v.vector, "$")
	blob, exists := g.params[name]
	if !isParameter || !exists && len(v.vector) == g.index.Fields[field].Vector.blobBytes() { // a blob may begin with $
		blob = v.vector
	} else if !exists {
		panic(errorf("No such parameter `%.100s`", name))
	}
	q := r.query
	q.nearest, q.neighbors = p.vector(field, blob), min(v.neighbors, h.window)
	q.yields = []yield{{"distance", q.nearest}}
	if v.method == "RANGE" {
		q.root, q.neighbors = allOf{q.root, newVectorRange(q.nearest, v.radius)}, h.window
	}
	return r
}

// declareProperties makes the scores available to the steps. Without LOAD, a row has the key and
// the combined score.
func (h *Hybrid) declareProperties(hasLoad bool) {
	g := h.pipeline
	for _, name := range append(h.scoreNames[:], h.combinedName) {
		if g.available[name] {
			panic(errorf("Property `%.100s` specified more than once", name))
		}
		g.available[name] = name != ""
	}
	if !hasLoad {
		g.require(keyProperty)
		g.require(cmp.Or(h.combinedName, scoreProperty))
	}
}
