package extremes

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/seeding"
)

var (
	seed     = flag.Uint64("seed", seeding.Or(1), "of the random requests")
	first    = flag.Int("first", 0, "number of the first round")
	rounds   = flag.Int("rounds", 20, "how many requests are sent")
	duration = flag.Duration("duration", 0, "send requests for this long, in place of -rounds")
	only     = flag.String("only", "", "send only requests whose description matches this regular expression, and skip the other tests")
	findings = flag.Int("findings", 20, "stop after so many")
	tries    = flag.Int("tries", 1,
		"how often a request has to delay a read too long, on new nodes, to be a finding; for a machine whose speed varies")
)

// roundsPerNode is how many rounds share a node. A new node then starts with the initial keys,
// because random commands delete and damage them.
const roundsPerNode = 20

const (
	reportEvery = time.Minute // a long run must not look like a hang
	skippedMax  = 5000        // rounds in which -only has to match once
)

// request is what one round sends.
type request struct {
	what              string
	commands          [][]string
	nonReadingClients int // number of clients that send the commands and read nothing; 0 means one client that reads

	// setup is sent before the commands. It leaves large keys or settings, so the node is replaced
	// afterwards.
	setup [][]string
}

// TestMain lets -only select TestExtremes. With -long, the other tests take more than a minute.
func TestMain(m *testing.M) {
	if flag.Parse(); *only != "" {
		flag.Set("test.run", "TestExtremes")
	}
	m.Run()
}

// TestExtremes: whatever a client sends, the node lives within its memory and keeps answering
// reads. A request that is refused has changed nothing, and none leaves much memory in use.
func TestExtremes(t *testing.T) {
	s := newSubject(t)
	wanted, end := regexp.MustCompile(*only), time.Now().Add(*duration)
	sent, found, doubted := 0, 0, 0
	var history []request // of the current node
	if *duration > 0 {
		t.Logf("sending requests for %s", *duration)
	}
	reportAt, skipped := time.Now().Add(reportEvery), 0
	for round := *first; found < *findings && (sent < *rounds && *duration == 0 || time.Now().Before(end)); round++ {
		q := randomRequest(rand.New(rand.NewPCG(*seed, uint64(round))), s.table)
		if !wanted.MatchString(q.what) {
			if skipped++; skipped == skippedMax && sent == 0 {
				t.Fatalf("none of %d requests matches %q", skipped, *only)
			}
			continue
		}
		if time.Now().After(reportAt) {
			t.Logf("round %d: %d requests, %d findings", round, sent, found)
			reportAt = time.Now().Add(reportEvery)
		}
		if sent%roundsPerNode == 0 || s.exhausted() || len(history) > 0 && history[len(history)-1].setup != nil {
			s.renew(round)
			history = nil
		}
		sent++
		took, err := s.try(q)
		if errors.Is(err, errSlow) && *tries > 1 {
			first := took
			if took, err = s.tryAgain(history, q, *tries-1); err == nil {
				doubted++
				t.Logf("in round %d a read waited for %s, and %s when it was repeated: %s", round, first, took, q.what)
				took = 0
			}
		}
		history = append(history, q)
		if err != nil {
			found++
			t.Errorf("%s: %v\n(round %d; to repeat: -seed %d -first %d -rounds %d)", q.what, err, round, *seed, s.since, s.tried)
			s.Kill()
		} else if took > *within/2 {
			t.Logf("in round %d a read waited for %s: %s", round, took, q.what)
		}
	}
	t.Logf("%d requests from %d commands, %d refused, %d findings, %d too slow only at first",
		sent, len(s.table), s.refused, found, doubted)
}

func randomRequest(r *rand.Rand, table []syntax) request {
	command := func() []string {
		s := &table[r.IntN(len(table))]
		for i := 0; i < 2 && keysOf[s.group] == "" && s.group != "generic"; i++ { // commands on keys come more often
			s = &table[r.IntN(len(table))]
		}
		if r.IntN(25) == 0 {
			return []string{oneOf(r, "eval", "eval", "eval_ro"), randomProgram(r), "0"}
		}
		return randomCommand(r, s)
	}
	args := command()
	switch n := r.IntN(100); {
	case n < 1:
		args = []string{"client", "tracking", "on", "bcast"}
		for i := range oneOf(r, 1000, 60_000) {
			args = append(args, "prefix", fmt.Sprintf("p%07d", i))
		}
	case n < 2:
		args = strings.Fields(oneOf(r, "get string", "mget string string string", "lrange widelist 0 -1", "getex string persist"))
		deaf := oneOf(r, 50, 500)
		return request{fmt.Sprint(deaf, " clients that read nothing: ", shown(args)), slices.Repeat([][]string{args}, 4), deaf, nil}
	case n < 3:
		return longScripts(r)
	case n >= 92 && *long: // each takes seconds
		return multipliedRequest(r)
	case n < 10 && len(args) < 5000:
		loop := append([]string{"eval", "while true do redis.pcall(unpack(ARGV)) end", "0"}, args...)
		return request{what: "a script that repeats " + shown(args), commands: [][]string{loop}}
	case n < 40 && !endsBlock(args[0]):
		return transaction(r, args)
	case n < 50:
		if other := command(); !slices.ContainsFunc([]string{args[0], other[0]}, endsBlock) {
			return transaction(r, args, other)
		}
	}
	return request{what: shown(args), commands: [][]string{args}}
}

// longScripts sends different scripts or libraries whose compiled form is far larger than their
// text.
func longScripts(r *rand.Rand) request {
	piece, n := oneOf(r, programGrammar["code"]...), oneOf(r, 1, 1, 12)
	piece = strings.Trim(piece, "'")
	code, way := strings.Repeat(piece, oneOf(r, 400_000, 12_000_000)/len(piece)), r.IntN(3)
	q := request{commands: [][]string{{"multi"}}}
	for i := range min(n, 1+requestBytes*2/len(code)) {
		q.commands = append(q.commands, [][]string{
			{"script", "load", fmt.Sprint(code, " return ", i)},
			{"eval_ro", fmt.Sprint(code, " return ", i), "0"},
			{"function", "load", fmt.Sprintf("#!lua name=l%d\nredis.register_function('f%d', function() %s end)", i, i, code)},
		}[way])
	}
	q.what = fmt.Sprint("MULTI with ", len(q.commands)-1, " long scripts of ", piece, ": ", shown(q.commands[1]))
	q.commands = append(q.commands, []string{"exec"})
	return q
}

func endsBlock(name string) bool { return name == "exec" || name == "discard" || name == "reset" }

// isMaintenance reports whether a command asks for work on the whole store. Other clients are
// served in the meantime, so many of these in a transaction are like many requests.
func isMaintenance(args []string) bool {
	return slices.ContainsFunc([]string{"save", "bgsave", "bgrewriteaof", "raft snapshot", "raft hash", "memory purge", "backup start"},
		func(name string) bool {
			return args[0] == name || len(args) > 1 && args[0]+" "+args[1] == name
		})
}

// transaction repeats commands in a MULTI block.
func transaction(r *rand.Rand, commands ...[]string) request {
	n := max(1, min(oneOf(r, 2, 20_000, 20_000), requestBytes/size(slices.Concat(commands...))))
	if slices.ContainsFunc(commands, isMaintenance) {
		n = min(n, 2)
	}
	what := fmt.Sprint("MULTI with ", n, " times")
	for _, args := range commands {
		what += " " + shown(args) + ";"
	}
	return request{what: what, commands: slices.Concat([][]string{{"multi"}}, slices.Repeat(commands, n), [][]string{{"exec"}})}
}

// shown returns a short form of a command.
func shown(args []string) string {
	if len(args) > 14 {
		return fmt.Sprintf("%s (%d more) %s", shown(args[:8]), len(args)-12, shown(args[len(args)-4:]))
	}
	words := slices.Clone(args)
	for i, w := range words {
		if len(w) > 1000 || w == "" {
			words[i] = fmt.Sprintf("%.8q(%d bytes)", w, len(w))
		}
	}
	return strings.Join(words, " ")
}
