package search

import (
	"math"
	"slices"
	"strings"
)

// reducer is one REDUCE of a GROUPBY.
type reducer struct {
	name   string   // of its result
	inputs []string // the properties that it reads
	reduce func(group []row) Value
}

// steps returns the cost of reducing a group.
func (r reducer) steps(group []row) (steps int) {
	for _, member := range group {
		steps += stepsPerSortedRow + len(member)
		for _, input := range r.inputs {
			steps += member.get(input).size() / bytesPerStep
		}
	}
	return steps
}

// parseReducer parses "function count arguments [AS name]".
func parseReducer(a *arguments) (r reducer) {
	function := a.keyword("REDUCE")
	args := a.list(function, 4)
	r.name = strings.ToLower("__generated_alias" + function + strings.ReplaceAll(strings.Join(args, ","), "@", ""))
	if a.accept("AS") {
		r.name = a.text("AS")
	}
	if function == "COUNT" && len(args) == 0 {
		r.reduce = func(group []row) Value { return numberValue(float64(len(group))) }
		return r
	}
	if len(args) == 0 {
		a.fail(errorf("Missing arguments for %s", function))
		return r
	}
	input := propertyName(args[0])
	r.inputs = []string{input}
	switch summarize := numberReducer(function, args[1:]); {
	case summarize != nil:
		r.reduce = func(group []row) Value { return numberValue(summarize(numbersOf(group, input))) }
	case function == "TOLIST" && len(args) == 1:
		r.reduce = func(group []row) Value { return Value{Kind: ListValue, List: distinctValues(group, input)} }
	case (function == "COUNT_DISTINCT" || function == "COUNT_DISTINCTISH") && len(args) == 1:
		r.reduce = func(group []row) Value { return numberValue(float64(len(distinctValues(group, input)))) }
	case function == "FIRST_VALUE" && len(args) == 1:
		r.reduce = func(group []row) Value { return group[0].get(input) }
	case function == "FIRST_VALUE" && len(args) >= 3 && strings.EqualFold(args[1], "BY") && isDirection(args[3:]):
		by, descending := propertyName(args[2]), len(args) == 4 && strings.EqualFold(args[3], "DESC")
		r.inputs = append(r.inputs, by)
		r.reduce = func(group []row) Value {
			return slices.MinFunc(group, func(a, b row) int { return compareForSort(a.get(by), b.get(by), descending) }).get(input)
		}
	default:
		a.fail(unsupported("REDUCE " + function + " with these arguments"))
	}
	return r
}

// isDirection reports whether a list is empty, or begins with ASC or DESC.
func isDirection(words []string) bool {
	return len(words) == 0 || strings.EqualFold(words[0], "ASC") || strings.EqualFold(words[0], "DESC")
}

// numberReducer returns the function that a reducer computes from numbers, or nil. options are the
// arguments after the property.
func numberReducer(function string, options []string) func([]float64) float64 {
	if function == "QUANTILE" && len(options) == 1 {
		if q, ok := parseNumber(options[0]); ok && 0 <= q && q <= 1 {
			return func(list []float64) float64 { return quantile(list, q) }
		}
	}
	if len(options) > 0 {
		return nil
	}
	switch function {
	case "SUM":
		return sum
	case "AVG":
		return func(list []float64) float64 { return sum(list) / float64(len(list)) }
	case "MIN":
		return func(list []float64) float64 { return slices.Min(append(list, math.Inf(1))) }
	case "MAX":
		return func(list []float64) float64 { return slices.Max(append(list, math.Inf(-1))) }
	case "STDDEV":
		return standardDeviation
	}
	return nil
}

// numbersOf returns those values of a property that are numbers.
func numbersOf(group []row, name string) (list []float64) {
	for _, r := range group {
		for _, v := range r.get(name).items() {
			if n, ok := v.number(); ok {
				list = append(list, n)
			}
		}
	}
	return list
}

func distinctValues(group []row, name string) (list []Value) {
	seen := map[string]bool{}
	for _, r := range group {
		for _, v := range r.get(name).items() {
			if key := string(v.appendKey(nil)); v.Kind != NullValue && !seen[key] {
				seen[key], list = true, append(list, v)
			}
		}
	}
	return list
}

func sum(list []float64) (total float64) {
	for _, n := range list {
		total += n
	}
	return total
}

// standardDeviation is that of a sample.
func standardDeviation(list []float64) float64 {
	if len(list) < 2 {
		return 0
	}
	mean, squares := sum(list)/float64(len(list)), 0.0
	for _, n := range list {
		squares += float64((n - mean) * (n - mean))
	}
	return math.Sqrt(squares / float64(len(list)-1))
}

// quantile uses the nearest rank.
func quantile(list []float64, q float64) float64 {
	if len(list) == 0 {
		return math.NaN()
	}
	slices.Sort(list)
	return list[max(int(math.Ceil(q*float64(len(list))))-1, 0)]
}
