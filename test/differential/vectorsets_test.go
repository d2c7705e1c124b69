package differential

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// Vector sets have a test of their own, because their replies need a tolerance: Redis sums floats
// in an order that depends on the processor, and returns members at the same distance in any order.

// vectorKinds has the options of VADD for each key, and how much its numbers may differ.
var vectorKinds = map[string]struct {
	dim           int
	before, after string
	tolerance     float64
}{
	"q8":      {37, "", "", 0},
	"small":   {2, "", "Q8 M 4", 0},
	"bin":     {70, "", "BIN", 0},
	"f32":     {21, "", "NOQUANT EF 20", 1e-6},
	"reduced": {12, "REDUCE 5", "NOQUANT", 1e-5},
}

const scoreTolerance = 2e-7

type vectorWriter struct{ *rand.Rand }

func (w vectorWriter) pick(choices string) string {
	list := strings.Split(choices, "|")
	return list[w.IntN(len(list))]
}

func (w vectorWriter) vector(dim int) []string {
	values, blob := []string{"VALUES", strconv.Itoa(dim)}, []byte(nil)
	for range dim {
		x := w.NormFloat64()
		values, blob = append(values, fmt.Sprint(x)), binary.LittleEndian.AppendUint32(blob, math.Float32bits(float32(x)))
	}
	if w.IntN(2) == 0 {
		return values
	}
	return []string{"FP32", string(blob)}
}

func (w vectorWriter) attributes() string {
	if w.IntN(10) == 0 {
		return w.pick(`text|[1]|{"a":1|{"a":{"b":1},"b":2}|{"a":[{}]}|{"b":1 "a":2}`)
	}
	const values = `0|1|2|-1.5|1e2|true|false|null|"x"|"xy"|""|"2"|[]|[1,"x"]|[null, [2], true]`
	return fmt.Sprintf(`{"a":%s, "c": {"b":"}"}, "b" : %s}`, w.pick(values), w.pick(values))
}

func (w vectorWriter) filter(depth int) string {
	switch n := w.IntN(8); {
	case depth == 0 || n == 0:
		return w.pick(`.a|.a|.a|.b|.b|.b|0|1|2|-1.5|1e2|'x'|"2"|''|null |[1, 'x']|['2',0]|[]`) // Redis refuses "null)"
	case n == 1:
		return w.pick("|!|not ") + "(" + w.filter(depth-1) + ")"
	}
	operators := []string{"+", "-", "*", "/", "%", "**", "<", "<=", ">", ">=", "==", "!=", "in", "in", "and", "&&", "or", "||"}
	return w.filter(depth-1) + " " + operators[w.IntN(len(operators))] + " " + w.filter(depth-1)
}

func (w vectorWriter) command() []string {
	key := w.pick("q8|small|bin|f32|reduced")
	kind, member := vectorKinds[key], "m"+strconv.Itoa(w.IntN(25))
	if w.IntN(12) == 0 {
		key = w.pick("q8|f32|string|none")
	}
	switch w.IntN(8) {
	case 0, 1:
		if key == "none" || key != "string" && kind != vectorKinds[key] { // a key keeps its kind
			key = "string"
		}
		args := slices.Concat([]string{"VADD", key}, strings.Fields(kind.before), w.vector(kind.dim), []string{member},
			strings.Fields(kind.after))
		if w.IntN(2) == 0 {
			args = append(args, "SETATTR", w.attributes())
		}
		return args
	case 2, 3, 4:
		args := []string{"VSIM", key, "ELE", member}
		if w.IntN(2) == 0 {
			args = append(args[:2], w.vector(kind.dim)...)
		}
		args = append(args, strings.Fields("WITHSCORES TRUTH "+
			w.pick("|COUNT 1|COUNT 100|COUNT 100 EPSILON 0.45|COUNT 100 WITHATTRIBS"))...)
		if w.IntN(3) > 0 {
			args = append(args, "FILTER", w.filter(w.IntN(4)))
		}
		return args
	case 5:
		return []string{"VSETATTR", key, member, []string{w.attributes(), w.attributes(), ""}[w.IntN(3)]}
	}
	line := w.pick("VREM K M|VREM K M|VEMB K M|VEMB K M RAW|VGETATTR K M|VISMEMBER K M|VCARD K|VDIM K|VINFO K|TYPE K|OBJECT ENCODING K|" +
		"VRANGE K - +|VRANGE K [M + 3|VRANGE K (M [m3 -1|VRANGE K - (M|VRANGE K - + 0|VRANDMEMBER K 100|VRANDMEMBER K 0")
	return strings.Fields(strings.NewReplacer(" K", " "+key, " M", " "+member, "[M", "["+member, "(M", "("+member).Replace(line))
}

// vectorCornerCases are sent in order. An underscore stands for a space within an argument.
const vectorCornerCases = `VADD k VALUES 2 1 2 a|VADD k VALUES 2 0 0 zero|VADD k VALUES 2 inf 1 infinite|VEMB k zero RAW|VEMB k infinite RAW
	VSIM k ELE a WITHSCORES TRUTH|VADD k VALUES 2 nan 1 b|VADD k VALUES 0 1 b|VADD k VALUES 3 1 2|VADD k VALUES 2 1 2|VADD k FP32 abc b
	VADD k FP16 ab b|VADD k VALUES 1 1 b|VADD k VALUES 2 1 2 b BIN|VADD k VALUES 2 1 2 b M 8|VADD k VALUES 2 1 2 b M 3
	VADD k VALUES 2 1 2 b M 4097|VADD k VALUES 2 1 2 b EF 0|VADD k VALUES 2 1 2 b EF 1000001|VADD k VALUES 2 1 2 b EF
	VADD k VALUES 2 1 2 b NOPE|VADD k VALUES 2 1 2 b BIN Q8 CAS|VADD k REDUCE 1 VALUES 2 1 2 b|VADD k REDUCE 2 VALUES 3 1 2 3 b
	VADD r REDUCE 0 VALUES 2 1 2 a|VADD r REDUCE 2 VALUES 4 1 2 3 4 a|VADD r VALUES 4 1 2 3 4 b
	VADD r VALUES 2 1 2 b|VADD r REDUCE 3 VALUES 4 1 2 3 4 b|VADD r REDUCE 2 VALUES 3 1 2 3 b|VSIM r VALUES 3 1 2 3|VSIM r VALUES 2 1 2
	VSIM none NOPE 1|VSIM k NOPE 1|VSIM k ELE none|VSIM k VALUES 1 1|VSIM k ELE a COUNT 0|VSIM k ELE a COUNT|VSIM k ELE a EPSILON 0
	VSIM k ELE a EPSILON x|VSIM k ELE a EF 0|VSIM k ELE a FILTER-EF 0|VSIM k ELE a NOPE|VSIM r ELE a WITHATTRIBS NOTHREAD EF 5 FILTER-EF 5
	VSIM k ELE a FILTER 1_+|VSIM k ELE a FILTER year_>_1|VSIM k ELE a FILTER true|VSIM k ELE a FILTER (1|VSIM k ELE a FILTER 1e-3
	VSIM k ELE a FILTER .a_=_1|VSIM k ELE a FILTER [1_2]|VSIM k ELE a FILTER 'a|VSIM k ELE a FILTER 1_#_2|VEMB k a NOPE|VEMB k a RAW RAW
	VLINKS none a|VLINKS k none|VLINKS string a|VLINKS k a NOPE|VRANDMEMBER k x|VRANDMEMBER none|VRANDMEMBER r|VRANDMEMBER r -3
	VRANGE k + -|VRANGE k [ +|VRANGE k - a|VRANGE k a + x|VRANGE k - + 1 2|VRANGE string - + 0|VREM r a|EXISTS r|GET k|SORT k|SADD k a`

func TestDifferentialVectorSets(t *testing.T) {
	if peerOf(t, startReal(t)) != redis8 {
		t.Skip("only Redis 8 has vector sets: see -against")
	}
	p := newPair(t, *server, *pipeline)
	w := vectorWriter{rand.New(rand.NewPCG(*seed, 0))}
	for _, proto := range []string{"2", "3"} {
		if _, err := p.inspect([]string{"HELLO", proto}, []string{"FLUSHALL"}, []string{"SET", "string", "x"}); err != nil {
			t.Fatal(err)
		}
		for _, line := range strings.FieldsFunc(vectorCornerCases, func(r rune) bool { return r == '|' || r == '\n' }) {
			args := strings.Fields(line)
			for i := range args {
				args[i] = strings.ReplaceAll(args[i], "_", " ")
			}
			p.compareVectors(t, args)
		}
		for range cmp.Or(*commands, 2000) / 2 {
			p.compareVectors(t, w.command())
		}
	}
}

// TestDifferentialVectorSetMigration copies sets from Redis by RESTORE and by REPLICAOF. One is too
// large for a single command.
func TestDifferentialVectorSetMigration(t *testing.T) {
	if peerOf(t, startReal(t)) != redis8 {
		t.Skip("only Redis 8 has vector sets: see -against")
	}
	p := newPair(t, *server, *pipeline)
	redis, here := p.endpoints[0], p.endpoints[1]
	w := vectorWriter{rand.New(rand.NewPCG(*seed, 0))}
	send := func(s *endpoint, args ...string) wire.Reply {
		r, err := s.control.Do(args...)
		if err != nil && r.Err() == nil {
			t.Fatal(err)
		}
		return r
	}
	write := func() {
		for range 500 {
			// Redis 8.6 does not replicate a VADD that changes an existing member.
			if args := w.command(); args[0] == "VADD" && send(redis, "VISMEMBER", args[1], vectorMemberOf(args)).Int == 0 ||
				named(args, "VREM", "VSETATTR") {
				send(redis, args...)
			}
		}
	}
	compare := func() {
		for _, key := range send(redis, "KEYS", "*").Elems {
			p.compareVectors(t, []string{"VINFO", key.Text})
			for _, member := range send(redis, "VRANGE", key.Text, "-", "+").Elems {
				p.compareVectors(t, []string{"VEMB", key.Text, member.Text, "RAW"})
				p.compareVectors(t, []string{"VGETATTR", key.Text, member.Text})
			}
		}
	}
	redis.must(t, "SET string x")
	write()
	for i := range 700 {
		send(redis, slices.Concat([]string{"VADD", "large"}, w.vector(1000), []string{strconv.Itoa(i), "NOQUANT", "EF", "10"})...)
	}
	for _, key := range send(redis, "KEYS", "*").Elems {
		if r := send(here, "RESTORE", key.Text, "0", send(redis, "DUMP", key.Text).Text); r.Err() != nil {
			t.Fatalf("RESTORE %s = %v", key.Text, r)
		}
	}
	compare()
	if r := send(redis, "RESTORE", "back", "0", send(here, "DUMP", "q8").Text); r.Err() == nil {
		t.Error("Redis accepts a set without a graph, in which it would find nothing")
	}
	here.must(t, "FLUSHALL")
	redis.must(t, "CONFIG SET repl-diskless-sync-delay 0")
	here.must(t, "REPLICAOF 127.0.0.1 "+strconv.Itoa(redis.port))
	for round := range 2 { // the full sync, and then the stream of commands
		redis.must(t, "SET string "+strconv.Itoa(round))
		for deadline := time.Now().Add(startMax); send(here, "GET", "string").Text != strconv.Itoa(round); {
			send(redis, "WAIT", "2", "20") // paces the loop
			if time.Now().After(deadline) {
				t.Fatal("the replica does not catch up")
			}
		}
		compare()
		write()
	}
}

func vectorMemberOf(args []string) string {
	return args[slices.IndexFunc(args, func(a string) bool { return len(a) <= len("m99") && a[0] == 'm' })]
}

func (p *pair) compareVectors(t *testing.T, args []string) {
	t.Helper()
	replies, err := p.inspect(args)
	if err != nil {
		t.Fatal(err)
	}
	want, got := normalVectorReply(args, replies[0][0]), normalVectorReply(args, replies[1][0])
	tolerance := vectorKinds[args[1]].tolerance
	if named(args, "VSIM") {
		tolerance = max(tolerance, scoreTolerance)
	}
	if !closeReplies(want, got, tolerance) {
		t.Fatalf("%.300q =\n%v\nwant\n%v", args, got, want)
	}
}

// normalVectorReply removes what may differ: see docs/vector-sets.md.
func normalVectorReply(args []string, r wire.Reply) wire.Reply {
	switch {
	case strings.HasPrefix(r.Text, "ERR wrong number"): // Redis spells the commands of modules in capitals
		r.Text = strings.ToLower(r.Text)
	case len(r.Elems) == 0:
	case named(args, "VINFO"):
		r.Elems[11], r.Elems[15], r.Elems[17] = wire.Reply{}, wire.Reply{}, wire.Reply{} // they describe the graph
	case named(args, "VRANDMEMBER"):
		slices.SortFunc(r.Elems, func(a, b wire.Reply) int { return cmp.Compare(a.Text, b.Text) })
	case named(args, "VEMB") && args[1] == "reduced" && has(args, "RAW"):
		r.Elems[1].Text = "" // the last bits differ
	case named(args, "VSIM") && has(args, "WITHSCORES") && has(args, "100"): // it has all matches
		width := 2
		if r.Kind == '*' && has(args, "WITHATTRIBS") {
			width = 3
		}
		matches := slices.Collect(slices.Chunk(r.Elems, width))
		slices.SortFunc(matches, func(a, b []wire.Reply) int { return cmp.Compare(a[0].Text, b[0].Text) })
		r.Elems = slices.Concat(matches...)
	case named(args, "VSIM") && has(args, "WITHSCORES"): // ties decide about the names, so the order of the scores is compared
		for i := 0; i < len(r.Elems); i += 2 {
			r.Elems[i].Text = ""
		}
	}
	return r
}

func closeReplies(a, b wire.Reply, tolerance float64) bool {
	x, errX := strconv.ParseFloat(a.Text, 64)
	y, errY := strconv.ParseFloat(b.Text, 64)
	return a.Kind == b.Kind && a.Nil == b.Nil && a.Int == b.Int &&
		(a.Text == b.Text || errX == nil && errY == nil && math.Abs(x-y) <= tolerance) &&
		slices.EqualFunc(a.Elems, b.Elems, func(a, b wire.Reply) bool { return closeReplies(a, b, tolerance) })
}
