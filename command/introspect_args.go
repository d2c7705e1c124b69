package command

import (
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/resp"
)

// argumentDoc is one argument as COMMAND DOCS shows it. It is derived from Spec.Syntax:
//
//	key value [NX | XX] [EX seconds | KEEPTTL] [member ...]
//
// gives a key, a string, an optional oneof of two pure tokens, an optional oneof of an integer with
// token EX and a pure token, and an optional string that may be repeated. Names of groups are
// Redis' where a rule gives them, else the joined names of what they hold.
type argumentDoc struct {
	name, kind, token    string
	keySpecIndex         int // of a key
	optional, repeatable bool
	repeatsToken         bool // the token is repeated as well
	children             []argumentDoc
}

// arguments returns the arguments of s.
func (s *Spec) arguments() []argumentDoc {
	p := syntaxParser{words: syntaxWords(s.Syntax), incrementIsFloat: strings.Contains(s.Name, "FLOAT"),
		valueIsInteger: s.DocGroup == "bitmap",
		minMaxKind:     limitKind(s), timeoutIsFloat: s.TimeoutArgIndex != 0, rangeIsStreamIDs: s.DocGroup == streamGroup}
	list := p.sequence()
	numberKeys(list, max(len(s.keySpecs()), 1), new(int))
	return list
}

// syntaxWords splits a syntax at spaces and around brackets.
func syntaxWords(text string) []string {
	return strings.Fields(strings.NewReplacer("[", " [ ", "]", " ] ", "<", " < ", ">", " > ", "|", " | ").Replace(text))
}

// syntaxParser parses the words of a syntax. A closing bracket or a bar ends a sequence, and is
// consumed by the caller.
type syntaxParser struct {
	words            []string
	incrementIsFloat bool   // the argument increment is a double
	valueIsInteger   bool   // the argument value is an integer
	minMaxKind       string // the kind of min and max
	timeoutIsFloat   bool   // the argument timeout is a double
	rangeIsStreamIDs bool   // start and end are stream IDs
}

// limitKind returns the kind of min and max: scores or names in sorted sets.
func limitKind(s *Spec) string {
	switch {
	case s.DocGroup != "sorted-set":
		return "integer"
	case s.Name == "ZCOUNT" || strings.HasSuffix(s.Name, "BYSCORE"):
		return "double"
	}
	return "string"
}

func (p *syntaxParser) peek() string {
	if len(p.words) == 0 {
		return ""
	}
	return p.words[0]
}

func (p *syntaxParser) next() string {
	word := p.peek()
	p.words = p.words[min(1, len(p.words)):]
	return word
}

// sequence reads arguments up to the end, a closing bracket or a bar.
func (p *syntaxParser) sequence() []argumentDoc {
	var list []argumentDoc
	for {
		switch word := p.peek(); {
		case word == "" || word == "]" || word == ">" || word == "|":
			return list
		case word == "...":
			p.next()
			if len(list) > 0 {
				list = []argumentDoc{asBlock(list)}
				list[0].repeatable = true
			}
		case word == "[" || word == "<":
			p.next()
			list = appendArgument(list, p.group(word == "["))
		case isToken(word):
			p.next()
			list = append(list, p.tokenArgument(word))
		default:
			p.next()
			list = append(list, p.valueArgument(word))
		}
	}
}

// group reads what is between brackets, and the closing bracket.
func (p *syntaxParser) group(optional bool) argumentDoc {
	choices := [][]argumentDoc{p.sequence()}
	for p.peek() == "|" {
		p.next()
		choices = append(choices, p.sequence())
	}
	p.next()
	a := argumentDoc{kind: "oneof"}
	if len(choices) == 1 {
		a = asBlock(choices[0])
	} else {
		for _, c := range choices {
			a.children = append(a.children, asBlock(c))
		}
		a.name = oneofName(a.children)
	}
	a.optional = optional
	return a
}

// tokenArgument returns a token with the values that follow it.
func (p *syntaxParser) tokenArgument(token string) argumentDoc {
	var values []argumentDoc
	for word := p.peek(); word != "" && word != "..." && !isPunctuation(word) && !isToken(word); word = p.peek() {
		p.next()
		values = append(values, p.valueArgument(word))
	}
	if len(values) == 0 && p.peek() == "<" {
		p.next()
		a := p.group(false)
		a.name, a.token = strings.ToLower(token), token
		return a
	}
	if len(values) == 0 {
		return argumentDoc{name: strings.ToLower(token), kind: "pure-token", token: token}
	}
	a := asBlock(values)
	a.token = token
	return a
}

func (p *syntaxParser) valueArgument(name string) argumentDoc {
	kind := "string"
	switch {
	case isKeyName(name):
		kind = "key"
	case p.rangeIsStreamIDs && (name == "start" || name == "end"):
	case name == "min" || name == "max":
		kind = p.minMaxKind
	case name == "pattern":
		kind = "pattern"
	case strings.HasPrefix(name, "unix-time"):
		kind = "unix-time"
	case slices.Contains(strings.Fields("longitude latitude radius width height score float"), name), name == "increment" &&
		p.incrementIsFloat, name == "timeout" && p.timeoutIsFloat:
		kind = "double"
	case name == "value" && p.valueIsInteger,
		slices.Contains(strings.Fields("count cursor offset start end stop seconds milliseconds increment decrement index index1 index2 "+
			"numkeys numfields limit db destination-db bit len rank num-matches weight id-ms ttl-ms revision rev n port replicas integer "+
			"exactly timeout numlocal numreplicas"), name):
		kind = "integer"
	}
	return argumentDoc{name: name, kind: kind}
}

// asBlock returns a list as one argument, which is a block unless the list has only one element.
func asBlock(list []argumentDoc) argumentDoc {
	if len(list) == 1 {
		return list[0]
	}
	return argumentDoc{name: joinedNames(list), kind: "block", children: list}
}

// appendArgument appends an argument to a list. In "key value [key value ...]" the bracket means
// that what comes before it may be repeated, so both become one argument. In "FIELDS numfields
// field [field ...]" it repeats the last part of the token's block.
func appendArgument(list []argumentDoc, a argumentDoc) []argumentDoc {
	if last := len(list) - 1; a.optional && a.repeatable && last >= 0 && list[last].kind == "block" && list[last].token != "" {
		block := list[last]
		block.children = appendArgument(slices.Clone(block.children), a)
		if !block.children[len(block.children)-1].optional {
			block.name = strings.ToLower(block.token)
			return append(list[:last], block)
		}
	}
	n := 1
	if last := len(list) - 1; a.kind == "block" && !(last >= 0 && list[last].kind == "block" && list[last].token == a.token) {
		n = len(a.children) // they are in the list without a block of their own
	}
	if a.optional && a.repeatable && n <= len(list) {
		before := asBlock(slices.Clone(list[len(list)-n:]))
		if before.name == a.name && before.kind == a.kind && (a.token == before.token || a.token == "") {
			a.optional = false
			a.repeatsToken = a.token != ""
			a.token = before.token
			list = list[:len(list)-n]
		}
	}
	return append(list, a)
}

// oneofName returns the name of a choice. Redis has its own names for the usual ones.
func oneofName(list []argumentDoc) string {
	has := func(token string) bool {
		return slices.ContainsFunc(list, func(a argumentDoc) bool { return a.token == token })
	}
	switch {
	case has("NX") || has("GT") || has("FNX") || has("IFEQ"):
		return "condition"
	case has("EX"):
		return "expiration"
	}
	return joinedNames(list)
}

func joinedNames(list []argumentDoc) string {
	names := make([]string, len(list))
	for i, a := range list {
		names[i] = a.name
	}
	return strings.Join(names, "_")
}

// isToken reports whether a word is sent as it is written, and not the name of a value.
func isToken(word string) bool {
	return word == strings.ToUpper(word) && !isPunctuation(word) && word != "..."
}

func isPunctuation(word string) bool { return len(word) == 1 && strings.Contains("[]<>|", word) }

func isKeyName(name string) bool {
	return slices.Contains(strings.Fields("key key1 key2 newkey source sourcekey destination destkey dst src"), name)
}

// numberKeys sets the index of the key specification for each key. The last specification serves
// all further keys.
func numberKeys(list []argumentDoc, specs int, seen *int) {
	for i := range list {
		if list[i].kind == "key" {
			list[i].keySpecIndex = min(*seen, specs-1)
			*seen++
		}
		numberKeys(list[i].children, specs, seen)
	}
}

// argumentsReply returns a list of arguments as COMMAND DOCS shows them.
func argumentsReply(list []argumentDoc) resp.Value {
	values := make([]resp.Value, len(list))
	for i, a := range list {
		pairs := []resp.Value{
			resp.BulkString("name"), resp.BulkString(a.name), resp.BulkString("type"), resp.BulkString(a.kind),
		}
		if a.kind == "key" {
			pairs = append(pairs, resp.BulkString("key_spec_index"), resp.Int(int64(a.keySpecIndex)))
		}
		if a.token != "" {
			pairs = append(pairs, resp.BulkString("token"), resp.BulkString(a.token))
		}
		if flags := a.flagNames(); len(flags) > 0 {
			pairs = append(pairs, resp.BulkString("flags"), statuses(flags))
		}
		if len(a.children) > 0 {
			pairs = append(pairs, resp.BulkString("arguments"), argumentsReply(a.children))
		}
		values[i] = resp.Map(pairs...)
	}
	return resp.Array(values...)
}

func (a *argumentDoc) flagNames() []string {
	var names []string
	if a.optional {
		names = append(names, "optional")
	}
	if a.repeatable {
		names = append(names, "multiple")
	}
	if a.repeatsToken {
		names = append(names, "multiple_token")
	}
	return names
}
