package search

import (
	"cmp"
	"math"
	"strings"

	"github.com/redoubt-db/redoubt/internal/exact"
	"github.com/redoubt-db/redoubt/internal/geo"
)

// This file has the expressions of APPLY and FILTER, such as "@price * 2 > 10 && exists(@name)".
// A missing property is null. An operation on null gives null, which a FILTER rejects.

// expression computes a value from a row. It panics with an Error if an operand has the wrong type.
type expression func(r row, source Source) Value

// expressionParser uses the scanner of queries.
type expressionParser struct {
	queryParser
	require func(property string)
}

// parseExpression calls require with each property that the text names. It panics with an Error.
func parseExpression(text string, o *queryOptions, require func(string)) expression {
	if len(text) > queryBytesMax {
		panic(errorf("The expression is longer than %d bytes", queryBytesMax))
	}
	p := &expressionParser{queryParser{queryOptions: o, text: text}, require}
	e := p.binary(0)
	if p.peek() != 0 {
		panic(p.syntaxError())
	}
	return e
}

// operatorLevels lists the binary operators, from those that bind least tightly.
func operatorLevels() [][]string {
	return [][]string{{"||"}, {"&&"}, {"==", "!=", "<=", ">=", "<", ">"}, {"+", "-"}, {"*", "/", "%"}, {"^"}}
}

// binary parses operands that are joined by operators of a level or above.
func (p *expressionParser) binary(level int) expression {
	levels := operatorLevels()
	if level == len(levels) {
		return p.operand()
	}
	first := p.binary(level + 1)
	var operators []string
	var operands []expression
	for more := true; more; {
		more = false
		for _, operator := range levels[level] {
			if more = p.accept(operator); more {
				operators, operands = append(operators, operator), append(operands, p.binary(level+1))
				break
			}
		}
	}
	if len(operators) == 0 {
		return first
	}
	return func(r row, source Source) Value {
		v := first(r, source)
		for i, operator := range operators {
			if operator == "||" && isTrue(v) || operator == "&&" && !isTrue(v) {
				return truth(isTrue(v))
			}
			other := operands[i](r, source)
			source.Charge((len(v.Text) + len(other.Text)) / bytesPerStep)
			v = operate(operator, v, other)
		}
		return v
	}
}

func operate(operator string, a, b Value) Value {
	switch {
	case operator == "||" || operator == "&&":
		return truth(isTrue(b))
	case a.Kind == NullValue || b.Kind == NullValue:
		return Value{}
	case strings.ContainsAny(operator, "=<>"):
		return truth(satisfies(operator, compareLoosely(a, b)))
	}
	x, y := mustNumber(a), mustNumber(b)
	switch operator {
	case "+":
		return numberValue(x + y)
	case "-":
		return numberValue(x - y)
	case "*":
		return numberValue(x * y)
	case "/":
		return numberValue(x / y)
	case "%":
		return numberValue(math.Mod(x, y))
	}
	return numberValue(exact.Pow(x, y))
}

// compareLoosely compares a number with a text as numbers, if the text is one, and else as texts.
func compareLoosely(a, b Value) int {
	if a.Kind == b.Kind {
		return compareValues(a, b)
	}
	x, ok := a.number()
	if y, alsoOK := b.number(); ok && alsoOK {
		return cmp.Compare(x, y)
	}
	return strings.Compare(a.String(), b.String())
}

func satisfies(operator string, order int) bool {
	switch {
	case operator == "!=":
		return order != 0
	case order == 0:
		return strings.HasSuffix(operator, "=")
	case order < 0:
		return operator[0] == '<'
	}
	return operator[0] == '>'
}

func mustNumber(v Value) float64 {
	n, ok := v.number()
	if !ok {
		panic(errorf("Could not convert value `%.100s` to a number", v.String()))
	}
	return n
}

func truth(b bool) Value {
	if b {
		return numberValue(1)
	}
	return numberValue(0)
}

func isTrue(v Value) bool {
	if v.Kind == NumberValue {
		return v.Number != 0
	}
	return v.Text != "" || len(v.List) > 0
}

func literal(v Value) expression { return func(row, Source) Value { return v } }

func (p *expressionParser) operand() expression {
	p.depth++
	if p.depth > depthMax {
		panic(errorf("The expression is nested more than %d levels deep", depthMax))
	}
	defer func() { p.depth-- }()
	p.countCondition()
	switch c := p.peek(); {
	case p.skip("("):
		e := p.binary(0)
		p.expect(")")
		return e
	case p.skip("!"):
		e := p.operand()
		return func(r row, source Source) Value { return truth(!isTrue(e(r, source))) }
	case p.skip("-"):
		e := p.operand()
		return func(r row, source Source) Value { return operate("-", numberValue(0), e(r, source)) }
	case p.skip("@"):
		name := p.rawWord()
		p.require(name)
		return func(r row, _ Source) Value { return r.get(name) }
	case c == '"' || c == '\'':
		return literal(textValue(string(unescape(p.quoted()))))
	case c == '$':
		return literal(textValue(p.wordOrParameter()))
	case '0' <= c && c <= '9' || c == '.' || c == '+':
		return literal(numberValue(p.number(p.token())))
	}
	return p.call(strings.ToLower(p.rawWord()))
}

// call parses the arguments of a function.
func (p *expressionParser) call(name string) expression {
	if name == "inf" {
		return literal(numberValue(math.Inf(1)))
	}
	p.expect("(")
	var args []expression
	for more := true; more; more = p.accept(",") {
		args = append(args, p.binary(0))
	}
	p.expect(")")
	switch {
	case name == "exists" && len(args) == 1:
		return func(r row, source Source) Value { return truth(args[0](r, source).Kind != NullValue) }
	case name == "case" && len(args) == 3:
		return func(r row, source Source) Value {
			if isTrue(args[0](r, source)) {
				return args[1](r, source)
			}
			return args[2](r, source)
		}
	}
	f := function(name, len(args))
	if f == nil {
		panic(unsupported("The function " + name + " with these arguments"))
	}
	return func(r row, source Source) Value {
		values, bytes := make([]Value, len(args)), 0
		for i, arg := range args {
			values[i] = arg(r, source)
			if values[i].Kind == NullValue {
				return Value{}
			}
			source.Charge(stepsPerDistance + len(values[i].Text))
			if bytes += values[i].size(); bytes > argumentBytesFree {
				source.Reserve(bytes / argumentBytesFree * argumentBytesFree)
				bytes %= argumentBytesFree
			}
		}
		return f(values)
	}
}

// argumentBytesFree is the size up to which the arguments of a function do not count as memory.
// Larger ones do, because format can join any number of them.
const argumentBytesFree = 4 << 10

// function returns the function with that name and number of arguments, or nil.
func function(name string, arity int) func(args []Value) Value {
	if f := numberFunction(name); f != nil && arity == 1 {
		return func(args []Value) Value { return numberValue(f(mustNumber(args[0]))) }
	}
	switch {
	case name == "upper" && arity == 1:
		return func(args []Value) Value { return textValue(strings.ToUpper(args[0].String())) }
	case name == "lower" && arity == 1:
		return func(args []Value) Value { return textValue(strings.ToLower(args[0].String())) }
	case name == "to_str" && arity == 1:
		return func(args []Value) Value { return textValue(args[0].String()) }
	case name == "strlen" && arity == 1:
		return func(args []Value) Value { return numberValue(float64(len(args[0].String()))) }
	case name == "startswith" && arity == 2:
		return func(args []Value) Value { return truth(strings.HasPrefix(args[0].String(), args[1].String())) }
	case name == "contains" && arity == 2:
		return func(args []Value) Value {
			return numberValue(float64(strings.Count(args[0].String(), args[1].String())))
		}
	case name == "substr" && arity == 3:
		return substring
	case name == "split" && arity <= 3:
		return split
	case name == "format":
		return format
	case name == "geodistance" && 2 <= arity && arity <= 4:
		return geoDistance
	}
	return dateFunction(name, arity)
}

func numberFunction(name string) func(float64) float64 {
	switch name {
	case "abs":
		return math.Abs
	case "ceil":
		return math.Ceil
	case "floor":
		return math.Floor
	case "sqrt":
		return math.Sqrt
	case "log":
		return exact.Log
	case "log2":
		return func(x float64) float64 { return exact.Log(x) / math.Ln2 }
	case "exp":
		return exact.Exp
	case "to_number":
		return func(x float64) float64 { return x }
	}
	return nil
}

// substring takes a text, an offset and a number of bytes. A negative offset counts from the end,
// and a negative length leaves out that many bytes at the end.
func substring(args []Value) Value {
	s := args[0].String()
	size := float64(len(s))
	offset, length := mustNumber(args[1]), mustNumber(args[2])
	if math.IsNaN(offset + length) {
		return Value{}
	}
	if offset < 0 {
		offset += size
	}
	offset = min(max(math.Trunc(offset), 0), size)
	if length < 0 {
		length += size - offset
	}
	return textValue(s[int(offset):int(min(offset+max(math.Trunc(length), 0), size))])
}

// split takes a text, the separators, and the characters to strip from each part.
func split(args []Value) Value {
	const partsMax = 1024 // as in Redis
	options := []string{",", " "}
	for i, arg := range args[1:] {
		options[i] = arg.String()
	}
	list, isStripped := Value{Kind: ListValue}, oneOfRunes(options[1])
	for part := range strings.FieldsFuncSeq(args[0].String(), oneOfRunes(options[0])) {
		if part = strings.TrimFunc(part, isStripped); part != "" && len(list.List) < partsMax {
			list.List = append(list.List, textValue(part))
		}
	}
	return list
}

// oneOfRunes returns a test for the characters of a text, which may be long.
func oneOfRunes(text string) func(rune) bool {
	set := map[rune]bool{}
	for _, r := range text {
		set[r] = true
	}
	return func(r rune) bool { return set[r] }
}

// format replaces each %s by the next argument, and %% by a percent sign.
func format(args []Value) Value {
	var b strings.Builder
	for rest := args[0].String(); ; rest = rest[1:] {
		before, after, found := strings.Cut(rest, "%")
		b.WriteString(before)
		switch rest = after; {
		case !found:
			return textValue(b.String())
		case strings.HasPrefix(rest, "%"):
			b.WriteByte('%')
		case strings.HasPrefix(rest, "s") && len(args) > 1:
			args = args[1:]
			b.WriteString(args[0].String())
		default:
			panic(Error("Bad format string: it takes only %s and %%, and one argument for each %s"))
		}
	}
}

// geoDistance returns the meters between two points. Each is a text "longitude,latitude" or two
// numbers.
func geoDistance(args []Value) Value {
	var points []geo.Point
	for ; len(args) > 0; args = args[1:] {
		p, ok := parsePoint(args[0].String())
		if !ok && len(args) > 1 {
			p, ok = parsePoint(args[0].String() + "," + args[1].String())
			args = args[1:]
		}
		if !ok {
			return Value{}
		}
		points = append(points, p)
	}
	if len(points) != 2 {
		return Value{}
	}
	return numberValue(math.Round(geo.Distance(points[0], points[1])*100) / 100)
}
