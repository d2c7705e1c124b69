package router

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

var table = command.NewTable(command.Families()...)

func parse(line string) Command {
	args := bytes.Fields([]byte(line))
	spec := table.List()[slices.IndexFunc(table.List(), func(s *command.Spec) bool { return s.Name == string(args[0]) })]
	n, err := spec.Slot(args, slot.None)
	if err != nil {
		n = Several
	}
	return Command{spec, args, n}
}

func linesOf(p *Part) (lines []string) {
	p.Encode(func(b []byte) {
		for n := lengthOf(b); n > 0; n = lengthOf(b) {
			var words []string
			for _, bulk := range Elements(b[:n]) {
				words = append(words, strings.Fields(string(bulk))[1])
			}
			lines, b = append(lines, strings.Join(words, " ")), b[n:]
		}
	})
	return lines
}

// store is a server of strings.
type store map[string]string

func (s store) run(line string) resp.Value {
	name, args := strings.Fields(line)[0], strings.Fields(line)[1:]
	var values []resp.Value
	before := len(s)
	for i, key := range args {
		switch {
		case name == "APPEND":
			s[key] += args[1]
			return resp.Int(int64(len(s[key])))
		case name == "MGET":
			values = append(values, resp.BulkString(s[key]))
		case name == "DEL":
			delete(s, key)
		case i%2 == 0:
			s[key] = args[i+1]
		}
	}
	return map[string]resp.Value{"MGET": resp.Array(values...), "DEL": resp.Int(int64(before - len(s))), "MSET": resp.OK()}[name]
}

func (s store) exec(lines []string) resp.Value {
	var replies []resp.Value
	for _, line := range lines {
		replies = append(replies, s.run(line))
	}
	return resp.Array(replies...)
}

// world runs the parts of a round in any order, while slots move.
type world struct {
	*rand.Rand
	round     Round
	data      store
	parts     []*Part
	sent      map[*Part][]string
	isRefused map[int]bool
	mapSeed   int
	replies   []string
	applied   []string
}

func (w *world) owner(n int) uint64 { return uint64(n*w.mapSeed>>4) % 3 }

func (w *world) step() {
	if !slices.ContainsFunc(w.parts, func(p *Part) bool { return !p.IsDone() }) {
		w.mapSeed, w.isRefused, w.sent = w.IntN(1000), map[int]bool{}, map[*Part][]string{}
		w.round.Assign(w.owner)
	}
	w.parts = w.round.Extend(w.owner)
	for _, p := range w.parts {
		w.sent[p] = append(w.sent[p], linesOf(p)...)
	}
	switch p := w.parts[w.IntN(len(w.parts))]; {
	case p.IsDone():
	case w.IntN(30) == 0:
		p.Refuse([]byte(Moving))
	default:
		w.answer(p)
	}
	for reply, ok := w.round.NextReply(); ok; reply, ok = w.round.NextReply() {
		w.replies = append(w.replies, string(reply))
	}
	if w.round.IsDone() {
		w.round.Reset()
		w.parts = nil
	}
}

func (w *world) answer(p *Part) {
	lines, count := w.sent[p], 1
	run := func() resp.Value { return w.data.run(lines[0]) }
	if lines[0] == "MULTI" {
		count = slices.Index(lines, "EXEC") + 1
		run = func() resp.Value { return w.data.exec(lines[1 : count-1]) }
	}
	n := parse(lines[min(1, count-1)]).Slot
	for range count - 1 {
		p.Reply([]byte("+QUEUED\r\n"), false)
	}
	order := w.round.orderOf(&piece{slot: n})
	w.sent[p], w.isRefused[order] = lines[count:], w.isRefused[order] || w.IntN(10) == 0
	if isLucky := strings.HasPrefix(lines[0], "MGET") && w.IntN(2) == 0; w.isRefused[order] && !isLucky || n == Several {
		p.Reply(fmt.Appendf(nil, "-MOVED %d elsewhere\r\n", n), false)
	} else {
		w.applied = append(w.applied, lines[:count]...)
		reply := run().Encode(resp.RESP2)
		if p.Reply(reply, false); len(reply) < LongReplyMin {
			clear(reply) // a link reuses its buffer
		}
	}
}

func (w *world) randomLine() string {
	line := []string{"APPEND @ #", "MGET @", "MGET @ @ @ @", "DEL @ @", "MSET @ # @ # @ #"}[w.IntN(5)]
	for strings.Contains(line, "@") {
		line = strings.Replace(line, "@", fmt.Sprintf("{%d}%d", w.IntN(4), w.IntN(2)), 1)
		line = strings.Replace(line, "#", fmt.Sprint(w.IntN(1000)), 1)
	}
	return line
}

func TestRepliesAreThoseOfOneServer(t *testing.T) {
	for seed := range uint64(200) {
		w, model := &world{Rand: rand.New(rand.NewPCG(seed, 0)), data: store{}}, store{}
		var want []string
		for range 60 {
			first, second, isTransaction := w.randomLine(), w.randomLine(), w.IntN(8) == 0
			n := parse(first).Slot
			if isTransaction && n != parse(second).Slot {
				n = Several
			}
			kind := Plain
			if isTransaction {
				kind = Sequential + Kind(w.IntN(2))
			}
			for !w.round.IsDone() && w.IntN(2) == 0 || !w.round.Admit(n, kind, w.owner) {
				w.step()
			}
			if isTransaction {
				w.round.AddTransaction(n, []Command{parse(first), parse(second)}, false)
				want = append(want, string(model.exec([]string{first, second}).Encode(resp.RESP2)))
			} else {
				w.round.AddCommand(parse(first), false)
				want = append(want, string(model.run(first).Encode(resp.RESP2)))
			}
		}
		for !w.round.IsDone() {
			w.step()
		}
		if !slices.Equal(w.replies, want) || !maps.Equal(w.data, model) {
			t.Fatalf("seed %d:\n got %q\nwant %q", seed, w.replies, want)
		}
	}
}

func TestFailures(t *testing.T) {
	const moved, partly = "-MOVED 15495 x", "; other parts of the command may have been applied"
	for _, c := range []struct{ pipeline, replies, repeated, want string }{
		{"SET a 1|SET a 2", moved + "|+OK", "", strings.TrimSpace(Moving) + "|+OK"},
		{"SET a 1|SET b 2", moved + "|+OK", "SET a 1", ""},
		{"EVAL x 1 a", "-MOVED 1 x", "", "-MOVED 1 x"},
		{"INCR a|GET a|GET b", "break", "GET a|GET b", "-TIMEOUT"},
		{"GET a|INCR a", "break", "", "-DOWN|-TIMEOUT"},
		{"MGET a b", "*1\r\n_|-CLUSTERDOWN x", "", "-CLUSTERDOWN x"},
		{"MSET a 1 b 2", "+OK|-NOQUORUM x" + NotApplied, "", "-CLUSTERDOWN x" + partly},
		{"MSET a 1 b 2", "-OOM x|-OOM x", "", "-OOM x"},
		{"MSET a 1 b", "", "", "-ERR wrong number of arguments for 'mset' command"},
		{"MSETEX 3 a 1 b 2 {a}x 3 EX 9|JSON.MGET a b $", "", "MSETEX 2 a 1 {a}x 3 EX 9|MSETEX 1 b 2 EX 9|JSON.MGET a $|JSON.MGET b $", ""},
	} {
		var r Round
		for line := range strings.SplitSeq(c.pipeline, "|") {
			r.AddCommand(parse(line), false)
		}
		parts := r.Assign(func(int) uint64 { return 1 })
		for reply := range strings.SplitSeq(c.replies, "|") {
			if reply == "break" {
				parts[0].Break([]byte("-DOWN\r\n"), []byte("-TIMEOUT\r\n"))
			} else if reply != "" {
				parts[0].Reply([]byte(reply+"\r\n"), false)
			}
		}
		var got, repeated []string
		for reply, ok := r.NextReply(); ok; reply, ok = r.NextReply() {
			got = append(got, strings.TrimSpace(string(reply)))
		}
		for _, p := range r.Assign(func(int) uint64 { return 1 }) {
			repeated = linesOf(p)
		}
		if strings.Join(got, "|") != c.want || strings.Join(repeated, "|") != c.repeated {
			t.Errorf("%s: got %q and repeats %q, want %q and %q", c.pipeline, got, repeated, c.want, c.repeated)
		}
	}
}

func TestReplaceKeepsTransactionsAndWhatTheyRelyOn(t *testing.T) {
	var r Round
	r.AddCommand(parse("SET a 1"), false)
	r.AddTransaction(parse("GET a").Slot, []Command{parse("SET a 2"), parse("INCR a")}, false)
	r.AddCommand(parse("SET a 3"), false)
	r.AddCommand(parse("SET b 4"), false)
	r.Replace(func(args [][]byte) (Command, bool) {
		return parse("UNLINK " + string(args[len(args)/2])), string(args[0]) == "SET"
	})
	got := strings.Join(linesOf(r.Assign(func(int) uint64 { return 1 })[0]), "|")
	if want := "SET a 1|MULTI|SET a 2|INCR a|EXEC|UNLINK a|UNLINK b"; got != want {
		t.Errorf("the round sends %s, want %s", got, want)
	}
}

func TestOnlyPlainCommandsShareRoundsAcrossShards(t *testing.T) {
	a := parse("GET a")
	for i := range Kind(27) {
		first, second, third := i%3, i/3%3, i/9
		for _, owners := range [][2]uint64{{1, 1}, {1, 2}, {0, 0}} {
			var r Round
			shardOf, strictest := func(n int) uint64 { return owners[n-a.Slot] }, max(first, second, third)
			r.Admit(a.Slot, first, shardOf)
			r.AddCommand(a, false)
			want := strictest == Plain || strictest == Sequential && owners[1] == 1
			if !r.Admit(a.Slot, second, shardOf) || r.Admit(a.Slot+1, third, shardOf) != want {
				t.Errorf("the admission is wrong for %v, %v and %v in the shards %v", first, second, third, owners)
			}
		}
	}
}

func TestSequencesKeepTheirOrderWhileSlotsMove(t *testing.T) {
	for seed := range uint64(200) {
		w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), data: store{}}
		var want []string
		for i := range 60 {
			want = append(want, fmt.Sprintf("APPEND {%d} %d", w.IntN(4), i))
			for !w.round.Admit(parse(want[i]).Slot, Sequential, w.owner) {
				w.step()
			}
			w.round.AddCommand(parse(want[i]), false)
		}
		for !w.round.IsDone() {
			w.step()
		}
		if !slices.Equal(w.applied, want) {
			t.Fatalf("seed %d: the commands ran as %q", seed, w.applied)
		}
	}
}

func TestRepliesDoNotPileUpBehindSlowShard(t *testing.T) {
	var r Round
	for _, line := range []string{"GET a", "GET b", "GET b"} {
		r.AddCommand(parse(line), false)
	}
	parts := r.Assign(func(n int) uint64 { return uint64(n) })
	parts[1].Reply(resp.Bulk(make([]byte, replyBytesMax)).Encode(resp.RESP2), false)
	if !parts[0].WantsReplies() || parts[1].WantsReplies() {
		t.Error("only the part with the next reply should go on")
	}
	if parts[0].Refuse([]byte(Moving)); !parts[1].WantsReplies() {
		t.Error("the retry would wait for ever")
	}
}

// FuzzScanner: the replies do not depend on how the input is divided.
func FuzzScanner(f *testing.F) {
	f.Add([]byte("+OK\r\n*2\r\n$3\r\na\r\n\r\n%1\r\n_\r\n~0\r\n$-1\r\n>1\r\n=5\r\ntxt:x\r\n*9999999999999999\r\n"), uint8(2))
	f.Fuzz(func(t *testing.T, input []byte, size uint8) {
		scan := func(size int) (replies []string) {
			var s Scanner
			for b := range slices.Chunk(input, size) {
				for len(b) > 0 {
					reply, rest, err := s.Next(b)
					if err != nil {
						return replies
					}
					if b = rest; reply != nil {
						replies = append(replies, fmt.Sprint(string(reply), len(Elements(reply))))
					}
				}
			}
			return replies
		}
		if whole, divided := scan(len(input)+1), scan(int(size)+1); !slices.Equal(whole, divided) {
			t.Errorf("got %q at once, and %q in pieces", whole, divided)
		}
	})
}
