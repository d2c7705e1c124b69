package search

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/internal/geo"
)

// This file parses the conditions on single fields:
//
//	@title|body:word    @genre:{drama | sci*}    @year:[1990 (2000]    @year>=1990
//	@location:[13.4 52.5 10 km]    @v:[VECTOR_RANGE 0.2 $blob]    ismissing(@year)
//	*=>[KNN 5 @v $blob AS distance]

// Limits of the vectors and parameters of one query.
const (
	vectorsMax    = 64
	paramBytesMax = 64 << 20 // a parameter counts each time that it is used
	dottedNameMax = 1 << 10  // bytes of a field name with unescaped dots
)

// noField stands for a field that no document can match.
const noField = -1

// fieldName parses @name. In dialect 1, an unknown field matches nothing.
func (p *queryParser) fieldName() int {
	start := p.pos
	p.skip("@")
	name := p.rawWord()
	for p.skip(".") { // LangChain does not escape the dot in @metadata.age
		name += "." + p.rawWord()
		if len(name) > dottedNameMax {
			panic(p.syntaxError())
		}
	}
	i := p.index.field(name)
	if i < 0 && p.dialect > 1 {
		panic(errorf("Unknown field at offset %d near %.100s", start, name))
	}
	return i
}

// hasType reports whether a field can be searched as one of type t. Another type is an error.
func (p *queryParser) hasType(field int, t FieldType) bool {
	if field == noField {
		return false
	}
	f := &p.index.Fields[field]
	if f.Type != t {
		panic(errorf("Syntax error at offset %d near %.100s: expected a %s field", p.pos, f.Name, t))
	}
	return !f.NoIndex
}

func (p *queryParser) fieldCondition() condition {
	named := []int{p.fieldName()}
	if c := p.comparison(named[0]); c != nil {
		return c
	}
	for p.accept("|") {
		p.peek()
		if i := p.fieldName(); !slices.Contains(named, i) {
			named = append(named, i)
		}
	}
	p.expect(":")
	switch {
	case len(named) == 1 && p.accept("{"):
		return p.tags(named[0])
	case len(named) == 1 && p.acceptTagGroup():
		return p.tagGroup(named[0])
	case len(named) == 1 && p.accept("["):
		return p.brackets(named[0])
	}
	fields := p.textFieldsAmong(named)
	if p.dialect == 1 {
		return p.union(func() condition { return p.unary(fields) })
	}
	return p.unary(fields)
}

func (p *queryParser) textFieldsAmong(named []int) []int {
	return slices.DeleteFunc(named, func(i int) bool { return !p.hasType(i, Text) || !p.allowsField(p.index.Fields[i].Name) })
}

// comparison parses an operator and a number. It returns nil if no operator follows.
func (p *queryParser) comparison(field int) condition {
	r, negated := numberRange{field, math.Inf(-1), math.Inf(1)}, false
	switch {
	case p.accept("!="):
		negated = true
		fallthrough
	case p.accept("=="):
		r.lo = p.number(p.token())
		r.hi = r.lo
	case p.accept(">="):
		r.lo = p.number(p.token())
	case p.accept("<="):
		r.hi = p.number(p.token())
	case p.accept(">"):
		r.lo = p.bound("("+p.token(), math.Inf(1))
	case p.accept("<"):
		r.hi = p.bound("("+p.token(), math.Inf(-1))
	default:
		return nil
	}
	switch {
	case !p.hasType(field, Numeric):
		return constant(false)
	case negated:
		return negation{r}
	}
	return r
}

// token parses a value inside brackets or attributes: a number, a name or a parameter. Signs and an
// opening parenthesis may precede it.
func (p *queryParser) token() string {
	p.peek()
	start := p.pos
	p.skip("(")
	for p.skip("-") || p.skip("+") {
	}
	if p.at("$") {
		return p.text[start:p.pos] + p.wordOrParameter()
	}
	for p.atWord() || p.at(".") || (p.at("-") || p.at("+")) && p.text[p.pos-1]|0x20 == 'e' {
		p.skip(`\`)
		p.pos++
	}
	if p.pos == start {
		panic(p.syntaxError())
	}
	return string(unescape([]byte(p.text[start:p.pos])))
}

func (p *queryParser) number(token string) float64 {
	digits := strings.TrimLeft(token, "+-") // a parameter may bring a second sign
	n, ok := parseNumber(digits)
	if !ok {
		panic(errorf("Syntax error at offset %d near %.100s: expected a number", p.pos, token))
	}
	if strings.Count(token[:len(token)-len(digits)], "-")%2 == 1 {
		return -n
	}
	return n
}

// bound converts one end of a range. The prefix "(" excludes the number, which moves the bound
// inward to the next one.
func (p *queryParser) bound(token string, inward float64) float64 {
	digits, excluded := strings.CutPrefix(token, "(")
	switch n := p.number(digits); {
	case !excluded:
		return n
	case n == inward:
		return math.NaN() // no number is beyond it
	default:
		return math.Nextafter(n, inward)
	}
}

// brackets parses the rest of a numeric range, a circle or a vector range.
func (p *queryParser) brackets(field int) condition {
	const tokensMax = 4
	var tokens []string
	for !p.accept("]") {
		if len(tokens) == tokensMax {
			panic(p.syntaxError())
		}
		tokens = append(tokens, p.token())
		p.accept(",")
	}
	switch n := len(tokens); {
	case n == 3 && strings.EqualFold(tokens[0], "VECTOR_RANGE"):
		return newVectorRange(p.vector(field, tokens[2]), p.number(tokens[1]))
	case n == 4:
		return p.circle(field, tokens)
	case n == 1 && !strings.HasPrefix(tokens[0], "(") || n == 2:
		return p.numberRange(field, tokens[0], tokens[n-1])
	}
	panic(p.syntaxError())
}

func newVectorRange(v *queryVector, radius float64) *vectorRange {
	if radius < 0 {
		panic(errorf("Error parsing vector similarity query: negative radius (%s) given in a range query", formatNumber(radius)))
	}
	if v.options.Type != "FLOAT64" {
		radius = float64(float32(radius)) // distances are rounded like this
	}
	return &vectorRange{v, radius}
}

func (p *queryParser) numberRange(field int, lo, hi string) condition {
	r := numberRange{field, p.bound(lo, math.Inf(1)), p.bound(hi, math.Inf(-1))}
	if !p.hasType(field, Numeric) {
		return constant(false)
	}
	return r
}

// circle converts longitude, latitude, radius and unit.
func (p *queryParser) circle(field int, tokens []string) condition {
	center, radius := geo.Point{Longitude: p.number(tokens[0]), Latitude: p.number(tokens[1])}, p.number(tokens[2])
	unit, ok := geo.ParseUnit([]byte(tokens[3]))
	switch {
	case !ok:
		panic(Error("Invalid GeoFilter unit"))
	case !center.Valid():
		panic(Error("Invalid GeoFilter lat/lon"))
	case radius <= 0:
		panic(Error("Invalid GeoFilter radius"))
	case !p.hasType(field, Geo):
		return constant(false)
	}
	return circle{field, center, radius * float64(unit)}
}

// tags parses the rest of a list of tags.
func (p *queryParser) tags(field int) condition {
	searchable := p.hasType(field, Tag)
	t := &tags{field: field, exact: map[string]bool{}}
	for more := true; more; more = p.accept("|") {
		p.countCondition()
		tag := p.tag()
		if !searchable {
			continue
		}
		if !p.index.Fields[field].CaseSensitive {
			tag.text = appendLower(nil, tag.text)
		}
		if tag.kind != whole {
			t.patterns = append(t.patterns, tag)
			continue
		}
		t.exact[string(tag.text)] = true
		if len(tag.text) == 0 {
			p.requireIndexEmpty(field)
		}
	}
	if p.expect("}"); !searchable {
		return constant(false)
	}
	return t
}

// acceptTagGroup consumes "(" if a list of tags follows it.
func (p *queryParser) acceptTagGroup() bool {
	start := p.pos
	if p.accept("(") && p.peek() == '{' {
		return true
	}
	p.pos = start
	return false
}

// tagGroup parses the rest of "({a}|{b})", which LangChain sends for "{a|b}".
func (p *queryParser) tagGroup(field int) condition {
	c := p.union(func() condition {
		p.expect("{")
		return p.tags(field)
	})
	p.expect(")")
	return c
}

// tag parses one tag. Only |, { and } need a backslash, and * at either end.
func (p *queryParser) tag() pattern {
	if p.peek(); p.atWildcard() {
		return pattern{kind: wildcard, text: p.wildcard()}
	}
	before := p.accept("*")
	var text []byte
	switch quote := p.peek(); {
	case quote == '"' || quote == '\'':
		text = unescape(p.quoted())
	case quote == '$' && (p.params != nil || p.dialect > 1):
		text = []byte(p.wordOrParameter())
	default:
		start, end := p.pos, p.pos
		for p.peek() != 0 && !p.at("|") && !p.at("{") && !p.at("}") && !p.atFinalAsterisk() {
			if p.atWord() {
				p.skip(`\`)
			}
			p.pos++
			end = p.pos
		}
		if end == start {
			panic(p.syntaxError())
		}
		text = unescape([]byte(p.text[start:end]))
	}
	tag := affixPattern(text, before, p.accept("*"))
	if tag.kind == whole {
		tag.text = trimSpace(text)
	}
	return tag
}

func (p *queryParser) atFinalAsterisk() bool {
	start := p.pos
	final := p.skip("*") && (p.peek() == '|' || p.peek() == '}')
	p.pos = start
	return final
}

func (p *queryParser) requireIndexEmpty(field int) {
	if !p.index.Fields[field].IndexEmpty {
		panic(Error("Use `INDEXEMPTY` in field creation in order to index and query for empty strings"))
	}
}

func (p *queryParser) isMissing() condition {
	if p.peek() != '@' {
		panic(p.syntaxError())
	}
	field := p.fieldName()
	if p.expect(")"); field == noField || !p.index.Fields[field].IndexMissing {
		panic(Error("'ismissing' requires the field to be defined with 'INDEXMISSING'"))
	}
	return missing(field)
}

func (p *queryParser) vector(field int, blob string) *queryVector {
	if field == noField || p.index.Fields[field].Type != Vector || p.index.Fields[field].NoIndex {
		panic(errorf("Syntax error at offset %d: expected a VECTOR field", p.pos))
	}
	p.vectors++
	if p.vectors > vectorsMax {
		panic(errorf("The query has more than %d vectors", vectorsMax))
	}
	const bytesPerComponent = 8 + 8 + 2 // see queryVector
	p.account.Reserve(p.index.Fields[field].Vector.Dimensions * bytesPerComponent)
	v, err := newQueryVector(p.index, field, []byte(blob))
	if err != nil {
		panic(err)
	}
	return v
}

// isVectorTuning reports whether an option only tunes an approximate search. Ours is exact.
func isVectorTuning(name string) bool {
	switch name {
	case "EF_RUNTIME", "EPSILON", "HYBRID_POLICY", "BATCH_SIZE", "SEARCH_WINDOW_SIZE", "USE_SEARCH_HISTORY", "SEARCH_BUFFER_CAPACITY",
		"SHARD_K_RATIO":
		return true
	}
	return false
}

// nearestNeighbors parses "[KNN k @field $blob options]" and its attributes.
func (p *queryParser) nearestNeighbors() {
	if p.expect("["); !strings.EqualFold(p.token(), "KNN") || p.q.root == nil && p.conditions == 0 {
		panic(p.syntaxError())
	}
	k, err := strconv.Atoi(p.token())
	if err != nil || k < 0 || p.peek() != '@' {
		panic(p.syntaxError())
	}
	field := p.fieldName()
	p.q.nearest, p.q.neighbors = p.vector(field, p.token()), min(k, math.MaxInt32)
	name := "__" + p.index.Fields[field].Name + "_score"
	set := func(option, value string) {
		if option == "AS" || option == "YIELD_DISTANCE_AS" {
			name = value
		} else if !isVectorTuning(option) {
			panic(errorf("Error parsing vector similarity parameters: Invalid option %.100s", option))
		}
	}
	for !p.accept("]") {
		set(strings.ToUpper(p.token()), p.token())
	}
	p.attributeList(set)
	p.addYield(0, yield{name, p.q.nearest})
}

func (p *queryParser) addYield(at int, y yield) {
	if p.q.yield(y.name) >= 0 || len(p.q.yields) == vectorsMax {
		panic(errorf("Property `%.100s` specified more than once", y.name))
	}
	p.q.yields = slices.Insert(p.q.yields, at, y)
}

// yield returns the position of the distance with that name, or -1.
func (q *query) yield(name string) int {
	return slices.IndexFunc(q.yields, func(y yield) bool { return y.name == name })
}
