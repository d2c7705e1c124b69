package bigkeys

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// fixture says how a large key is filled.
type fixture struct {
	add     string               // the command
	per     int                  // elements that one command adds
	share   int                  // the key has this many times fewer elements than others
	element func(i int) []string // the arguments for one element
}

func member(i int) string { return "m" + strconv.Itoa(i) }

var fixtures = map[string]fixture{
	"list": {"RPUSH", perFill, 1, func(i int) []string { return []string{member(i)} }},
	"same": {"RPUSH", perFill, 1, func(int) []string { return []string{"x"} }},
	"wide": {"RPUSH", 1, 1000, func(int) []string { return []string{strings.Repeat("x", 64_000)} }},
	"set":  {"SADD", perFill, 1, func(i int) []string { return []string{member(i)} }},
	"set2": {"SADD", perFill, 1, func(i int) []string { return []string{member(i + *elements/2)} }},
	"hash": {"HSET", perFill, 1, func(i int) []string { return []string{"f" + strconv.Itoa(i), member(i)} }},
	"zset": {"ZADD", perFill, 1, func(i int) []string { return []string{strconv.Itoa(i % 1000), member(i)} }},
	"lex":  {"ZADD", perFill, 1, func(i int) []string { return []string{"0", member(i)} }},
	"geo": {"GEOADD", perFill, 1, func(i int) []string {
		return []string{fmt.Sprintf("10.%03d", i%1000), fmt.Sprintf("50.%03d", i/1000), member(i)}
	}},
	"stream": {"XADD", 1, 1, func(i int) []string { return []string{strconv.Itoa(i) + "-1", "field", member(i)} }},
	"bits":   {"APPEND", 1, 1000, func(int) []string { return []string{strings.Repeat("01234567", 16_000)} }},
	"ones":   {"APPEND", 1, 1000, func(int) []string { return []string{strings.Repeat("\xff", 128_000)} }},
	"text":   {"APPEND", 1, 1000, func(i int) []string { return []string{member(i)} }},
	"doc":    {"JSON.SET", 1, 1, nil},
	"bloom":  {"BF.MADD", perFill, 10, func(i int) []string { return []string{"old" + strconv.Itoa(i)} }},
	"index":  {"HSET", 1, 10, func(i int) []string { return []string{"text", "the " + member(i) + " words", "n", strconv.Itoa(i)} }},
	"keys":   {"MSET", perFill, 1, func(i int) []string { return []string{"k" + strconv.Itoa(i), member(i)} }},
}

// document returns a JSON document with about 40 bytes for each element.
func document() string {
	text := []byte(`{"items":[`)
	for i := range *elements {
		text = fmt.Appendf(text, `{"id":%d,"name":"m%d","on":true},`, i, i)
	}
	return string(text[:len(text)-1]) + `],"visits":1,"title":"a"}`
}

// fillKey gives a key the elements of a fixture.
func (h *host) fillKey(key, name string) {
	f, head := fixtures[name], []string{fixtures[name].add, key}
	switch name {
	case "keys":
		head = head[:1]
		h.do("SELECT", "1")
		defer h.do("SELECT", "0")
	case "doc":
		h.do(f.add, key, "$", document())
		return
	case "index":
		h.do("FT.CREATE", key, "PREFIX", "1", key+":", "SCHEMA", "text", "TEXT", "n", "NUMERIC")
	case "bloom":
		h.do("BF.RESERVE", key, "0.01", strconv.Itoa(50**elements))
	}
	for i, n := 0, *elements/f.share; i < n; {
		sent := 0
		for end := min(n, i+max(1, perFill*pipeline/f.share)); i < end; sent++ {
			args := slices.Clone(head)
			if name == "index" {
				args[1] += ":" + strconv.Itoa(i)
			}
			for last := min(end, i+f.per); i < last; i++ {
				args = append(args, f.element(i)...)
			}
			h.c.Append(args...)
		}
		must(h.t, h.c.Flush())
		for range sent {
			r, err := h.c.Read()
			must(h.t, err)
			must(h.t, r.Err())
		}
	}
	if name == "stream" {
		h.do("XGROUP", "CREATE", key, "fresh", "0")
		h.do("XGROUP", "CREATE", key, "busy", "0")
		for !h.do("XREADGROUP", "GROUP", "busy", "reader", "COUNT", "1000", "STREAMS", key, ">").Nil {
		}
	}
}

// prepare fills the keys that a line of commands.txt names, and returns its requests.
func (s *subject) prepare(line string) (requests []byte) {
	s.do("DEL", "out", "copy")
	copied := false
	for word := range strings.FieldsSeq(line) {
		name, changes := strings.CutSuffix(strings.TrimSuffix(strings.TrimPrefix(word, "dump("), ")"), "'")
		switch _, known := fixtures[name]; {
		case !known:
		case changes && name != "keys":
			if !copied {
				s.fillKey("copy", name)
			}
			copied = true
		default:
			if !s.filled[name] {
				s.fillKey(name, name)
			}
			s.filled[name] = !changes
		}
	}
	for command := range strings.SplitSeq(line, " ; ") {
		var args []string
		for word := range strings.FieldsSeq(command) {
			args = append(args, s.expand(word)...)
		}
		requests = wire.AppendCommand(requests, args...)
	}
	return requests
}

// expand returns the arguments that a word of commands.txt stands for.
func (s *subject) expand(word string) (args []string) {
	switch {
	case word == "keys" || word == "keys'":
		return []string{"SELECT", "1"}
	case strings.HasSuffix(word, "..."):
		for i := range *elements {
			args = append(args, strings.Split(strings.ReplaceAll(strings.TrimSuffix(word, "..."), "#", strconv.Itoa(i)), ",")...)
		}
		return args
	case strings.HasSuffix(word, "'"):
		word = "copy"
	case strings.HasPrefix(word, "dump("):
		word = s.do("DUMP", word[len("dump("):len(word)-1]).Text
	case word == "N" || word == "-N":
		word = strings.TrimSuffix(word, "N") + strconv.Itoa(*elements)
	case word == "HALF":
		word = strconv.Itoa(*elements / 2)
	case word == "LONG":
		word = strings.Repeat("12345678", *elements)
	case word == "DOC":
		word = document()
	case word == "REV":
		word = strconv.FormatInt(s.do("REVISION").Int, 10)
		s.do("LPOP", "copy")
	default:
		word = strings.ReplaceAll(word, "~", " ")
	}
	return []string{word}
}
