package search

import (
	"cmp"
	"math"
	"strconv"
	"strings"
)

// This file parses the query language. From dialect 2 on its grammar is:
//
//	query        = union [ "=>" "[" KNN ... "]" [ attributes ] ]
//	union        = intersection { "|" intersection }
//	intersection = unary { unary }
//	unary        = "-" unary | "~" unary | "@" fields ":" unary | atom [ attributes ]
//	atom         = "(" union ")" | "*" | word | phrase | a condition on one field
//
// Dialect 1 differs in what binds more tightly:
//
//	             dialect 1     dialect 2
//	a b | c      (a b) | c     (a b) | c     consecutive words form one atom
//	"a" b | c    "a" (b | c)   ("a" b) | c
//	-a @t:{b}    -(a @t:{b})   (-a) @t:{b}
//	@f:a b | c   @f:(a b | c)  (@f:a b) | c  in dialect 2, only a is restricted to f
//
// A bare stop word gives no condition at all, which the parser returns as nil. Nothing else may do
// that, since the query would then match more than it says. testdata/syntax.txt has each construct.

// query is a parsed query.
type query struct {
	usesPositions bool // root has a proximity of several words

	root      condition
	words     []*word // all words, for scoring
	scorer    scorer
	nearest   *queryVector
	neighbors int     // how many of the nearest vectors match
	fullScan  bool    // see queryOptions
	yields    []yield // the first one is the distance from nearest, if that is set
}

// yield is a distance that becomes a property of each result.
type yield struct {
	name string
	from *queryVector
}

// queryParser panics with an Error, which parseQuery recovers.
type queryParser struct {
	*queryOptions
	index      *Index
	stopwords  map[string]bool
	text       string
	pos        int
	depth      int
	conditions int
	vectors    int
	paramBytes int
	q          query
}

// recoverError turns the panic of a parser into its result.
func recoverError(err *error) {
	switch reason := recover().(type) {
	case nil:
	case Error:
		*err = reason
	default:
		panic(reason)
	}
}

func parseQuery(x *Index, text string, o *queryOptions) (q *query, err error) {
	if len(text) > queryBytesMax {
		return nil, errorf("The query is longer than %d bytes", queryBytesMax)
	}
	defer recoverError(&err)
	p := &queryParser{queryOptions: o, index: x, text: text, q: query{fullScan: o.fullScan}}
	if !o.noStopwords {
		p.stopwords = x.stopwordSet()
	}
	if p.atOperand() {
		p.q.root = p.expression(o.textFields(x))
	}
	if p.accept("=>") {
		p.nearestNeighbors()
	}
	if p.skipPunctuation(); p.pos < len(text) {
		panic(p.syntaxError())
	}
	if p.q.root == nil {
		p.q.root = constant(false)
	}
	if len(o.filters) > 0 {
		p.q.root = append(allOf{p.q.root}, o.filters...)
	}
	p.q.usesPositions = anyLeaf(p.q.root, func(c condition) bool {
		near, ok := c.(*proximity)
		return ok && len(near.words) > 1
	})
	return &p.q, nil
}

// syntaxError returns the error for the current position, with the nearest word.
func (p *queryParser) syntaxError() error {
	near, _ := nextWord([]byte(p.text[p.pos:]))
	for rest := []byte(p.text); len(near) == 0 && len(rest) > 0; {
		var w []byte
		if w, rest = nextWord(rest); len(w) == 0 {
			break
		}
		if next, _ := nextWord(rest); len(next) == 0 {
			near = w
		}
	}
	return errorf("Syntax error at offset %d near %.100s", p.pos, near)
}

// peek skips spaces and returns the next byte, or 0 at the end.
func (p *queryParser) peek() byte {
	for ; p.pos < len(p.text); p.pos++ {
		if c := p.text[p.pos]; c > ' ' {
			return c
		}
	}
	return 0
}

// at reports whether the text continues with s, without skipping spaces.
func (p *queryParser) at(s string) bool { return strings.HasPrefix(p.text[p.pos:], s) }

// skip consumes s if the text continues with it, without skipping spaces.
func (p *queryParser) skip(s string) bool {
	if !p.at(s) {
		return false
	}
	p.pos += len(s)
	return true
}

func (p *queryParser) accept(s string) bool { return p.peek() != 0 && p.skip(s) }

func (p *queryParser) expect(s string) {
	if !p.accept(s) {
		panic(p.syntaxError())
	}
}

// skipPunctuation skips what separates words but has no meaning in a query. That includes the
// hyphen in order-17 and the apostrophe in it's.
func (p *queryParser) skipPunctuation() {
	for {
		switch c := p.peek(); {
		case strings.IndexByte(",./?!`#&+=<>^\x7f", c) >= 0 && !p.at("=>"):
		case c == '$' && p.dialect == 1 && p.params == nil:
		case c == '-' && p.followsWord() && p.atNegativeNumber():
		case c == '\'' && !p.atQuote():
		default:
			return
		}
		p.pos++
	}
}

// followsWord reports whether a word ends at the current position.
func (p *queryParser) followsWord() bool { return p.pos > 0 && isWordByte(p.text[p.pos-1]) }

func (p *queryParser) atNegativeNumber() bool {
	return p.at("-") && p.pos+1 < len(p.text) && '0' <= p.text[p.pos+1] && p.text[p.pos+1] <= '9'
}

// atQuote reports whether a quoted text begins at the current position. Single quotes need dialect
// 2 unless the text is empty, and are mere punctuation if they enclose more than words. Redis OM
// puts them around any query, as in @title:'fo*'.
func (p *queryParser) atQuote() bool {
	if !p.at("'") || p.followsWord() {
		return p.at(`"`)
	}
	rest := p.text[p.pos+1:]
	end := strings.IndexAny(rest, `'"*%|~@:$(){}[]`)
	return end >= 0 && rest[end] == '\'' && (end == 0 || p.dialect > 1 && isWordByte(rest[0]))
}

// atWildcard reports whether a pattern such as w'f?x' begins at the current position.
func (p *queryParser) atWildcard() bool { return p.at("w'") || p.dialect > 1 && p.at(`w"`) }

const isMissingCall = "ismissing("

func (p *queryParser) atIsMissing() bool {
	return strings.EqualFold(p.text[p.pos:min(p.pos+len(isMissingCall), len(p.text))], isMissingCall)
}

// atOperand reports whether another operand of an intersection follows.
func (p *queryParser) atOperand() bool {
	p.skipPunctuation()
	return p.peek() != 0 && !p.at(")") && !p.at("|") && !p.at("=>")
}

// atWord reports whether a word begins at the current position.
func (p *queryParser) atWord() bool {
	return p.pos < len(p.text) && isWordByte(p.text[p.pos]) || p.at(`\`) && p.pos+1 < len(p.text)
}

// rawWord consumes the word at the current position, which must exist, and unescapes it.
func (p *queryParser) rawWord() string {
	if !p.atWord() {
		panic(p.syntaxError())
	}
	start := p.pos
	for p.atWord() {
		p.skip(`\`)
		p.pos++
	}
	return string(unescape([]byte(p.text[start:p.pos])))
}

// wordOrParameter consumes a word, or a $name and returns the value of that parameter.
func (p *queryParser) wordOrParameter() string {
	if !p.skip("$") {
		return p.rawWord()
	}
	name := p.rawWord()
	value, ok := p.params[name]
	if !ok {
		panic(errorf("No such parameter `%.100s`", name))
	}
	p.paramBytes += len(value)
	if p.paramBytes > paramBytesMax {
		panic(errorf("The parameters of the query expand to more than %d bytes", paramBytesMax))
	}
	p.account.Reserve(len(value))
	p.account.Charge(len(value) / bytesPerStep)
	return value
}

// quoted consumes a text in quotes, and returns its content with the backslashes.
func (p *queryParser) quoted() []byte {
	quote := p.text[p.pos]
	p.pos++
	for start := p.pos; p.pos < len(p.text); p.pos++ {
		if p.text[p.pos] == quote {
			p.pos++
			return []byte(p.text[start : p.pos-1])
		}
		if p.at(`\`) && p.pos+1 < len(p.text) {
			p.pos++
		}
	}
	panic(p.syntaxError())
}

// The costs of parsing a condition, or an operand of an expression.
const (
	conditionBytes    = 256
	stepsPerCondition = 100
)

func (p *queryParser) countCondition() {
	p.account.Reserve(conditionBytes)
	p.account.Charge(stepsPerCondition)
	p.conditions++
	if p.conditions > conditionsMax {
		panic(errorf("The query has more than %d conditions", conditionsMax))
	}
}

// expression parses up to a closing bracket or the end. Its words are searched in fields.
func (p *queryParser) expression(fields []int) condition {
	unary := func() condition { return p.unary(fields) }
	if p.dialect == 1 {
		return p.intersection(func() condition { return p.union(unary) }, p.atOperand)
	}
	return p.union(func() condition { return p.intersection(unary, p.atOperand) })
}

func (p *queryParser) union(operand func() condition) condition {
	var list anyOf
	for more := true; more; more = p.accept("|") {
		if c := operand(); c != nil {
			list = append(list, c)
		}
		p.skipPunctuation()
	}
	switch len(list) {
	case 0:
		return nil
	case 1:
		return list[0]
	}
	return list
}

func (p *queryParser) intersection(operand func() condition, hasMore func() bool) condition {
	var list allOf
	for more := true; more; more = hasMore() {
		if c := operand(); c != nil {
			list = append(list, c)
		}
	}
	switch len(list) {
	case 0:
		return nil
	case 1:
		return list[0]
	}
	if p.slop != anySlop || p.inOrder {
		return withProximity(list, func(near *proximity) { near.slop, near.inOrder = p.slop, p.inOrder })
	}
	return list
}

// anySlop is the slop of words that may be any distance apart.
const anySlop = math.MaxInt32

// withProximity makes the words of an intersection a proximity, whose options are changed by set.
func withProximity(c condition, set func(*proximity)) condition {
	switch c := c.(type) {
	case *proximity:
		set(c)
	case weighted:
		return weighted{withProximity(c.condition, set), c.weight}
	case allOf:
		near, others := &proximity{slop: anySlop}, allOf{}
		if set(near); near.slop == anySlop && !near.inOrder {
			return c
		}
		for _, operand := range c {
			if w, ok := operand.(*word); ok {
				near.add(w)
			} else {
				others = append(others, operand)
			}
		}
		groups := 0
		for _, operand := range others {
			if hasWords(operand) {
				groups++
			}
		}
		switch {
		case groups > 0 && groups+len(near.words) > 1:
			panic(unsupported("SLOP or INORDER between groups of words"))
		case len(others) == 0:
			return near
		case len(near.words) > 1:
			return append(others, near)
		}
	}
	return c
}

func hasWords(c condition) (found bool) {
	eachScoringWord(c, nil, 1, func(*word, float64) { found = true })
	return found
}

func (p *queryParser) unary(fields []int) condition {
	p.depth++
	if p.depth > depthMax {
		panic(errorf("The query is nested more than %d levels deep", depthMax))
	}
	defer func() { p.depth-- }()
	p.skipPunctuation()
	p.countCondition()
	switch {
	case !p.atNegativeNumber() && p.skip("-"):
		if c := p.prefixOperand(fields, `-~"`); c != nil {
			return negation{c}
		}
		return nil
	case p.skip("~"):
		if c := p.prefixOperand(fields, "~"); c != nil {
			return optional{c}
		}
		return nil
	case p.at("@"):
		return p.attributes(p.fieldCondition())
	}
	return p.attributes(p.atom(fields))
}

// prefixOperand parses the operand of - or ~. In dialect 1 it ends only before one of stops.
func (p *queryParser) prefixOperand(fields []int, stops string) condition {
	if p.dialect > 1 {
		return p.unary(fields)
	}
	return p.intersection(func() condition { return p.union(func() condition { return p.unary(fields) }) },
		func() bool { return p.atOperand() && strings.IndexByte(stops, p.peek()) < 0 })
}

func (p *queryParser) atom(fields []int) condition {
	switch {
	case p.skip("("):
		c := p.expression(fields)
		p.expect(")")
		return c
	case p.atIsMissing():
		p.pos += len(isMissingCall)
		return p.isMissing()
	case p.atWildcard():
		return p.newWord(fields, pattern{kind: wildcard, text: appendLower(nil, p.wildcard())})
	case p.at("%"):
		return p.fuzzyWord(fields)
	case p.dialect == 1 && p.atWord():
		return p.intersection(func() condition { return p.word(fields) },
			func() bool { return p.atOperand() && p.atWord() && !p.atWildcard() && !p.atIsMissing() })
	}
	return p.word(fields)
}

// wildcard consumes a pattern w'...'.
func (p *queryParser) wildcard() []byte {
	p.skip("w")
	quote := p.text[p.pos : p.pos+1]
	if !p.skip(quote + "$") {
		return p.quoted()
	}
	p.pos--
	text := p.wordOrParameter()
	p.expect(quote)
	return []byte(text)
}

// word parses a word or a quoted text with optional asterisks, or a single asterisk.
func (p *queryParser) word(fields []int) condition {
	before := p.skip("*")
	switch {
	case p.atQuote():
		stems := p.at("'") // Redis OM puts single quotes around words that it wants stemmed
		text := p.quoted()
		if after := p.skip("*"); before || after {
			return p.newWord(fields, affixPattern(appendLower(nil, unescape(text)), before, after))
		}
		return p.phrase(fields, text, stems)
	case before && !p.atWord() && !p.at("$") && !p.atNegativeNumber():
		return constant(true)
	}
	var text []byte
	if p.skip("-") { // the sign of a number
		text = append(text, '-')
	}
	isParameter := p.at("$")
	text = appendLower(text, []byte(p.wordOrParameter()))
	w := affixPattern(text, before, p.skip("*"))
	if w.kind == whole && p.stopwords[string(text)] && !isParameter && !namesNoField(fields) {
		return nil
	}
	return p.newWord(fields, p.withStem(w))
}

// withStem makes a whole word match its other forms too.
func (p *queryParser) withStem(w pattern) pattern {
	if w.kind == whole && !p.verbatim && len(w.text) <= stemMax {
		w.stem = newStemmer(cmp.Or(p.language, p.index.Language)).stem(w.text)
	}
	return w
}

// namesNoField reports whether the query names fields for a word, of which none can be searched.
// The fields are nil if it names none and the index has no text.
func namesNoField(fields []int) bool { return fields != nil && len(fields) == 0 }

func (p *queryParser) newWord(fields []int, with pattern) *word {
	w := &word{pattern: with, fields: fields, number: len(p.q.words)}
	p.q.words = append(p.q.words, w)
	if len(p.q.words) > conditionsMax {
		panic(errorf("The query has more than %d conditions", conditionsMax))
	}
	return w
}

func (p *queryParser) fuzzyWord(fields []int) condition {
	const distanceMax = 3
	distance := 0
	for distance < distanceMax && p.skip("%") {
		distance++
	}
	text := appendLower(nil, []byte(p.wordOrParameter()))
	p.expect(strings.Repeat("%", distance))
	return p.newWord(fields, pattern{kind: fuzzy, text: text, distance: distance})
}

func (p *queryParser) phrase(fields []int, text []byte, stems bool) condition {
	if len(text) == 0 {
		if len(fields) == 1 {
			p.requireIndexEmpty(fields[0])
		}
		return p.newWord(fields, pattern{kind: whole})
	}
	phrase := &proximity{inOrder: true}
	for w, rest := nextWord(appendLower(nil, text)); len(w) > 0; w, rest = nextWord(rest) {
		if w = unescape(w); !p.stopwords[string(w)] {
			p.account.Reserve(conditionBytes)
			with := pattern{kind: whole, text: w}
			if stems {
				with = p.withStem(with)
			}
			phrase.add(p.newWord(fields, with))
		}
	}
	if len(phrase.words) == 0 { // no document has stop words or punctuation
		return constant(false)
	}
	return phrase
}

// attributeList parses "=> { $name: value; ... }" if that follows, and calls set for each name.
func (p *queryParser) attributeList(set func(name, value string)) {
	start := p.pos
	if !p.accept("=>") || !p.accept("{") {
		p.pos = start
		return
	}
	for !p.accept("}") {
		p.expect("$")
		name := strings.ToUpper(p.rawWord())
		p.expect(":")
		set(name, p.token())
		if !p.accept(";") && p.peek() != '}' {
			panic(p.syntaxError())
		}
	}
}

// attributes applies the attributes that follow a condition.
func (p *queryParser) attributes(c condition) condition {
	var slop *int // nil keeps what the condition has, as for inOrder
	var inOrder *bool
	weight := 1.0
	r, isRange := c.(*vectorRange)
	p.attributeList(func(name, value string) {
		var err error
		switch {
		case name == "WEIGHT":
			if weight, err = strconv.ParseFloat(value, 32); !(weight >= 0) || math.IsInf(weight, 0) {
				err = strconv.ErrRange
			}
		case name == "SLOP":
			slop = new(int)
			if *slop, err = strconv.Atoi(value); *slop < 0 || *slop > anySlop {
				*slop = anySlop
			}
		case name == "INORDER":
			inOrder = new(bool)
			*inOrder, err = strconv.ParseBool(value)
		case name == "PHONETIC":
			if value != "false" {
				panic(unsupported("PHONETIC"))
			}
		case isRange && name == "YIELD_DISTANCE_AS":
			p.addYield(len(p.q.yields), yield{value, r.queryVector})
		case !isRange || !isVectorTuning(name):
			panic(errorf("Invalid attribute %.100s", strings.ToLower(name)))
		}
		if err != nil {
			panic(errorf("Invalid value (%.100s) for `%s`", value, strings.ToLower(name)))
		}
	})
	if slop != nil || inOrder != nil {
		c = withProximity(c, func(near *proximity) {
			near.slop, near.inOrder = *cmp.Or(slop, &near.slop), *cmp.Or(inOrder, &near.inOrder)
		})
	}
	if c != nil && weight != 1 {
		c = weighted{c, weight}
	}
	return c
}
