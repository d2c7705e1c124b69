package differential

import (
	"math"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestDifferentialAnnouncedVersion compares what has changed between Redis 7.0 and 7.4, mostly with
// several connections. Each scenario runs on both servers, and returns what its clients saw.
func TestDifferentialAnnouncedVersion(t *testing.T) {
	if peerOf(t, startReal(t)) != redis74 {
		t.Skip("this needs Redis 7.4: see later.sh")
	}
	p := emptyPair(t)
	compare := func(name string, scenario func(s session) []string) {
		var seen [2][]string
		for i, e := range p.endpoints {
			if err := e.reset(setting{proto: 3}); err != nil {
				t.Fatal(err)
			}
			seen[i] = scenario(session{t, e})
		}
		if !slices.Equal(seen[0], seen[1]) {
			t.Errorf("%s:\n  redis: %q\n  here:  %q", name, seen[0], seen[1])
		}
	}
	for _, blocked := range []string{
		"BLPOP k 0", "BLMOVE k to LEFT LEFT 0", "BZPOPMIN k 0", "XREAD BLOCK 0 STREAMS k $", "XREADGROUP GROUP g c BLOCK 0 STREAMS k >",
	} {
		for _, change := range []string{
			"DEL k", "SET k v", "FLUSHALL", "SWAPDB 0 1", "XGROUP DESTROY k g", "XGROUP DELCONSUMER k g c", "RENAME k other",
			"RPUSH new a; RENAME new k", "ZADD new 19.99 a; COPY new k REPLACE", "XADD new 1 a b; XGROUP CREATE new g 0; RENAME new k",
			"MULTI; RPUSH k a; DEL k; EXEC",
		} {
			compare(blocked+", then "+change, func(s session) []string { return s.changeUnderWaiter(blocked, change) })
		}
	}
	for _, read := range []string{
		"GET a", "MGET a missing", "MULTI; GET a; GET b; EXEC", "EVAL_RO return(1) 1 a", "EVAL redis.call('SET','b',1) 1 b",
		"EVAL_RO redis.call('GET',redis.call('GET',KEYS[1])) 2 a c", "EVAL redis.call('GET',redis.call('GET',KEYS[1])) 2 a c",
		"MULTI; EVAL_RO redis.call('MGET','b','missing') 0; EXEC", "EVAL redis.call('SET','b',redis.call('GET','c')) 1 a",
	} {
		for _, mode := range []string{"", "NOLOOP", "OPTIN; CLIENT CACHING YES", "OPTOUT; CLIENT CACHING NO"} {
			lines := "CLIENT TRACKING ON " + mode + "; " + read
			compare(lines, func(s session) []string { return s.invalidations(lines) })
		}
	}
	compare("times of consumers", session.consumerTimes)
	compare("notation", session.notation)
	compare("order of a small set", func(s session) []string {
		return s.replies("SADD s h c a f b g; SREM s a; SADD s a c; SMEMBERS s; SSCAN s 0; COPY s t; SMEMBERS t; " +
			"SADD t z; SINTER t s; SINTERSTORE u s t; SMEMBERS u")
	})
	checkInfoFields(t, p)
}

// session is one side of a scenario. Its commands are separated by "; ".
type session struct {
	t *testing.T
	*endpoint
}

func (s session) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(s.name, ": ", err)
	}
}

func (s session) reply(line string) wire.Reply {
	r, err := s.do(strings.Fields(line))
	s.check(err)
	return r
}

func (s session) replies(lines string) (seen []string) {
	for line := range strings.SplitSeq(lines, "; ") {
		seen = append(seen, shown(s.reply(line)))
	}
	return seen
}

// changeUnderWaiter changes the key for which a client waits, and then serves the client if it
// still waits. Errors have other words here, so only the fact counts.
func (s session) changeUnderWaiter(blocked, change string) []string {
	args := strings.Fields(blocked)
	if args[0][0] == 'X' {
		s.reply("XGROUP CREATE k g $ MKSTREAM")
	}
	w, err := s.begin(call{args: args, spec: &command{name: args[0]}, db: "0"})
	s.check(err)
	_, err = s.settled(w)
	s.check(err)
	seen := s.replies(change)
	typ, fill := "list", "RPUSH k last"
	switch args[0][:2] {
	case "BZ":
		typ, fill = "zset", "ZADD k 0.1 last"
	case "XR":
		typ, fill = "stream", "XADD k 9 last 1"
	}
	switch {
	case strings.HasPrefix(change, strings.Fields(fill)[0]): // the change serves it
	case s.reply("TYPE k").Text == typ:
		s.reply(fill)
	case args[0] != "XREADGROUP": // which has got an error
		s.replies("DEL k; " + fill)
	}
	w.conn.Deadline(time.Now().Add(servedMax / 2))
	r := <-w.reply
	if r.Kind == '-' {
		r.Text = "an error"
	}
	return append(seen, shown(r))
}

// invalidations returns the keys that a client is told of when another one writes all of them.
func (s session) invalidations(reads string) (keys []string) {
	s.must(s.t, "SELECT 0")
	s.must(s.t, "MSET a b b 1 c 2")
	s.replies(reads + "; CLIENT CACHING YES; GET end")
	s.must(s.t, "MSET a 0 b 0 c 0 missing 0")
	s.must(s.t, "SET end 0")
	for !slices.Contains(keys, "end") {
		r, err := s.conn.Read()
		s.check(err)
		for _, key := range r.Elems[1].Elems {
			keys = append(keys, key.Text)
		}
	}
	return sorted(keys)
}

// consumerTimes returns which consumers exist, and which of their times a second call changes. That
// call comes later than the resolution of these times.
func (s session) consumerTimes() (seen []string) {
	const calls = "XREADGROUP GROUP g noack NOACK COUNT 1 STREAMS s >; XREADGROUP GROUP g reads STREAMS s >; " +
		"XREADGROUP GROUP g polls STREAMS s >; XREADGROUP GROUP g blocks BLOCK 1 STREAMS s >; XREADGROUP GROUP g history STREAMS s 0; " +
		"XCLAIM s g claims 0 2; XCLAIM s g claimsNone 0 9; XAUTOCLAIM s g autoClaimsNone 0 9; " +
		"MULTI; XREADGROUP GROUP g multi BLOCK 1 STREAMS s >; EXEC; " +
		"EVAL redis.call('XREADGROUP','GROUP','g','script','BLOCK',1,'STREAMS','s','>') 0"
	field := func(r wire.Reply, name string) wire.Reply {
		value, _ := entry(r, name)
		return value
	}
	consumers := func() []wire.Reply {
		return field(field(s.reply("XINFO STREAM s FULL"), "groups").Elems[0], "consumers").Elems
	}
	seen = s.replies("XADD s 1 a b; XADD s 2 a b; XGROUP CREATE s g 0; XGROUP CREATECONSUMER s g dead; " + calls)
	before := consumers()
	s.check(process.Until(time.Minute, func() error {
		if slices.ContainsFunc(s.reply("XINFO CONSUMERS s g").Elems, func(c wire.Reply) bool { return field(c, "idle").Int < 3100 }) {
			return os.ErrDeadlineExceeded
		}
		return nil
	}))
	seen = append(seen, s.replies(calls)...)
	for i, c := range consumers() {
		text := field(c, "name").Text
		for _, name := range []string{"seen-time", "active-time"} {
			if at := field(c, name).Int; at < 0 {
				text += ", no " + name
			} else if at > field(before[i], name).Int {
				text += ", new " + name
			}
		}
		seen = append(seen, text)
	}
	return seen
}

// notation returns numbers of many lengths and magnitudes, as scores and as arguments in a script.
func (s session) notation() (seen []string) {
	for _, digits := range []float64{1, -1.5, 1.999, 1.2345678} {
		for exponent := -12; exponent <= 19; exponent++ {
			text := strconv.FormatFloat(digits*math.Pow10(exponent), 'e', 7, 64)
			seen = append(seen, s.replies("ZINCRBY z "+text+" "+text+"; EVAL_RO return(redis.call('ECHO',"+text+")) 0")...)
		}
	}
	return seen
}

// checkInfoFields checks that each field of Redis' INFO is here too, or that the manual says why
// not.
func checkInfoFields(t *testing.T, p *pair) {
	page, err := os.ReadFile("../../docs/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| Absent |")
	table, _, _ = strings.Cut(table, "\n\n")
	theirs, ours := session{t, p.endpoints[0]}, session{t, p.endpoints[1]}.reply("INFO").Text
	theirs.reply("CONFIG SET appendonly yes")
	defer theirs.reply("CONFIG SET appendonly no") // ends the child process that writes the file
	for _, m := range regexp.MustCompile(`(?m)^(\w+):`).FindAllStringSubmatch(theirs.reply("INFO").Text, -1) {
		isListed := slices.ContainsFunc(append(strings.Split(table, "`"), "errorstat_*", "txt"), func(pattern string) bool {
			matches, _ := path.Match(pattern, m[1])
			return matches
		})
		if !isListed && !strings.Contains(ours, "\n"+m[0]) {
			t.Errorf("INFO lacks %s, and docs/monitoring.md does not say so", m[1])
		}
	}
}
