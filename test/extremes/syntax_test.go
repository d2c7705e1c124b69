package extremes

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// leftOut reports whether a command is not sent at random.
func leftOut(name string) bool {
	return slices.Contains([]string{
		// They connect to the address that they are given.
		"migrate", "replicaof", "slaveof", "failover", "cluster|meet", "raft|add", "raft|hello",
		// Their purpose is to stop the node, to move its limits or to shut clients out.
		"shutdown", "debug", "client|pause", "config|set", "acl|setuser", "raft|remove",
		// The connection takes no commands afterwards.
		"sync", "psync",
	}, name)
}

// syntax is a command or one of its arguments, as COMMAND DOCS describes it.
type syntax struct {
	name, kind, token, group     string
	optional, multiple, retokens bool
	parts                        []syntax
}

// commandsOf reads the reply to COMMAND DOCS.
func commandsOf(docs wire.Reply) (list []syntax) {
	for pair := range slices.Chunk(docs.Elems, 2) {
		if sub := field(pair[1], "subcommands"); leftOut(pair[0].Text) {
			continue
		} else if len(sub.Elems) > 0 {
			list = append(list, commandsOf(sub)...)
			continue
		}
		s := syntaxOf(pair[1])
		s.name = pair[0].Text
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b syntax) int { return cmp.Compare(a.name, b.name) })
	return list
}

func syntaxOf(r wire.Reply) syntax {
	has := func(flag string) bool {
		return slices.ContainsFunc(field(r, "flags").Elems, func(f wire.Reply) bool { return f.Text == flag })
	}
	s := syntax{name: field(r, "name").Text, kind: field(r, "type").Text, token: field(r, "token").Text, group: field(r, "group").Text,
		optional: has("optional"), multiple: has("multiple"), retokens: has("multiple_token")}
	for _, part := range field(r, "arguments").Elems {
		s.parts = append(s.parts, syntaxOf(part))
	}
	return s
}

func field(r wire.Reply, name string) wire.Reply {
	for pair := range slices.Chunk(r.Elems, 2) {
		if pair[0].Text == name {
			return pair[1]
		}
	}
	return wire.Reply{}
}

// requestBytes is the size from which a request repeats nothing any more. The test looks for work
// that is far larger than its request.
const requestBytes = 2 << 20

// writer makes one command that follows its syntax, with arguments at their extremes.
type writer struct {
	r       *rand.Rand
	command *syntax
	repeats int // of every list, so that keys and their weights are equally many
	args    []string
}

func oneOf[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func (w *writer) pick(words string) string { return oneOf(w.r, strings.Fields(words)...) }

func randomCommand(r *rand.Rand, s *syntax) []string {
	if s.group == "search" && r.IntN(8) > 0 {
		return randomSearch(r, s.name)
	}
	w := writer{r: r, command: s, repeats: oneOf(r, 1, 1, 2, 1000, 60_000, 60_000), args: strings.Split(s.name, "|")}
	w.once(s)
	return w.args
}

func (w *writer) argument(s *syntax) {
	if s.optional && !(s.multiple && w.repeats > 2) && w.r.IntN(5) < 3 {
		return
	}
	from := len(w.args)
	if s.token != "" {
		if w.args = append(w.args, s.token); !s.retokens {
			from++
		}
	}
	if w.once(s); !s.multiple || from == len(w.args) {
		return
	}
	unit := slices.Clone(w.args[from:])
	varied := -1 // the word that differs each time
	if w.r.IntN(2) == 0 {
		varied = len(unit) - 1 - w.r.IntN(min(len(unit), max(len(s.parts), 1)))
	}
	for i := range min(w.repeats-1, requestBytes/size(unit)) {
		if w.args = append(w.args, unit...); varied >= 0 {
			w.args[len(w.args)-len(unit)+varied] = variant(s, unit[varied], i)
		}
	}
}

// variant returns the i-th of many different words.
func variant(s *syntax, word string, i int) string {
	switch {
	case s.kind == "key":
		return "small" + strconv.Itoa(i)
	case s.name == "prefix":
		return "p" + strconv.Itoa(i) + ":"
	case strings.HasPrefix(word, "m"):
		return "m" + strconv.Itoa(i)
	}
	return strconv.Itoa(i)
}

func size(args []string) (n int) {
	for _, a := range args {
		n += len(a) + len("$1\r\n\r\n")
	}
	return n
}

func (w *writer) once(s *syntax) {
	switch {
	case s.kind == "pure-token":
	case s.kind == "oneof":
		w.argument(&s.parts[w.r.IntN(len(s.parts))])
	case s.kind == "block" || s == w.command:
		for i := range s.parts {
			w.argument(&s.parts[i])
		}
	default:
		w.args = append(w.args, w.word(s))
	}
}

const (
	integers = "0 0 -1 -1 1 2 100 65536 1000000 -1000000 536870000 2147483647 -2147483648 4294967295 9223372036854775807 " +
		"-9223372036854775808"
	floats = "0 1 -1 1.7e308 4e-324 1e4900 1e-4900 -inf +inf"
)

// keysOf has the keys of fill that fit the commands of a group. Keys whose names begin with "wide"
// have long elements.
var keysOf = map[string]string{
	"string": "string bitmap text new", "bitmap": "string bitmap text new", "hyperloglog": "dense sparse new", "geo": "geo",
	"list": "list list widelist", "set": "set set wideset", "sorted-set": "zset zset widezset", "hash": "hash widehash",
	"stream": "stream stream widestream", "json": "json json deepjson new", "bf": "bloom new",
	"vectorset": "vectors vectors widevectors new", "search": "doc1",
}

// wordsOf has values for arguments that a random word would hardly ever fit.
var wordsOf = map[string]string{
	"group": "g", "consumer": "c other", "encoding": "u8 i64", "longitude": "13 180", "latitude": "38 85", "cursor": "0", "bit": "0 1",
	"radius": "1 1e9", "width": "1e9", "height": "1e9", "min": "-inf -inf - 0", "max": "+inf +inf + -1", "min-idle-time": "0 0 99999999",
	"start": "0 0 0 1 -1", "stop": "-1 -1 -2 0", "end": "-1 -1 0 536870000", "revision": "1 50 1000", "rev": "1 50 1000",
	"error_rate": "0.01 1e-300", "error": "0.01 1e-300", "capacity": "1 300000000", "expansion": "1 32768",
	"command": "get smembers sinter dump",
}

func (w *writer) word(s *syntax) string {
	group := w.command.group
	switch {
	case s.token == "BLOCK", s.name == "timeout" && group == "generic":
		return "1" // blocking is not an error
	case s.name == "timeout":
		return "0.001"
	case s.name == "numkeys", s.name == "numfields", s.name == "numids":
		return strconv.Itoa(w.repeats)
	case s.name == "function-code":
		return "#!lua name=l\n" + oneOf(w.r, "", "while true do end ") + "redis.register_function('m1', function() " + randomProgram(w.r) +
			" end)"
	case s.name == "script":
		return randomProgram(w.r)
	case s.kind == "key" && keysOf[group] != "" && w.r.IntN(10) > 0:
		return w.pick(keysOf[group])
	case s.kind == "key", s.name == "arg":
		return w.pick("string bitmap list set zset hash stream widelist wideset widehash new")
	case group == "vectorset" && vectorWords[s.name] != nil && w.r.IntN(10) > 0:
		return oneOf(w.r, vectorWords[s.name]...)
	case group == "json" && s.name == "path":
		return oneOf(w.r, "$", ".a", "$.a", "$.a[*]", "$..*", "$..s", "$"+strings.Repeat("..*", 9), "$"+strings.Repeat("[0,0]", 60),
			"$..[?(@ == $..s)]", `$..[?(@ =~ "(x*){999}y")]`)
	case group == "json" && s.name == "value":
		return oneOf(w.r, "1", "4e-324", `{"s":null}`, strconv.Quote(strings.Repeat("x", wide)), "["+strings.Repeat("4e-324,", wide)+"1]")
	case group == "stream" && (s.name == "id" || s.name == "start" || s.name == "end"):
		return w.pick(map[string]string{"id": "0 1 1 > 18446744073709551615", "start": "-", "end": "+"}[s.name])
	case wordsOf[s.name] != "" && w.r.IntN(10) > 0:
		return w.pick(wordsOf[s.name])
	case s.kind == "pattern" || s.name == "pattern":
		return oneOf(w.r, "*", "#", "*none", "small*", "string*", "widehash*->m1", "*"+strings.Repeat("?", wide/2)+"y",
			"*["+strings.Repeat("y", wide)+"]")
	case s.kind == "double", strings.HasSuffix(w.command.name, "float") && s.name == "increment":
		return w.pick(floats)
	case s.kind == "integer", s.kind == "unix-time":
		return w.pick(integers)
	}
	return oneOf(w.r, "m1", "m1", "m1", "m99999", "", "1", w.pick(integers), strings.Repeat("x", wide), strings.Repeat("1", 1<<20))
}
