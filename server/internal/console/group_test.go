package console

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/health"
)

func TestSummary(t *testing.T) {
	member := func(name, role string, reachable bool) health.Member {
		return health.Member{Name: name, Role: role, Address: name + ":6379", Reachable: reachable, UnreachableFor: 621 * time.Second}
	}
	a, b, c := member("a", "voter", true), member("b", "voter", true), member("c", "voter", true)
	lostB, lostC, learner := member("b", "voter", false), member("c", "voter", false), member("l", "learner", false)
	silent := c
	silent.Err = io.EOF
	for name, test := range map[string]struct {
		members     []health.Member
		alarm       string
		without     bool // a quorum, as the node found out
		state, says string
	}{
		"all": {[]health.Member{a, b, c}, "", false, "ok", "Reads and writes work. 3 of 3 voters answer, 2 are needed. " +
			"The group tolerates 1 more failure."},
		"just failed": {[]health.Member{a, b, silent}, "", false, "warn", "Reads and writes work. c did not answer just now."},
		"one node":    {[]health.Member{a}, "", false, "ok", "Reads and writes work. The only voter answers"},
		"one lost": {[]health.Member{a, lostB, c}, "LOST", false, "warn", "Reads and writes work, but b is unreachable. " +
			"b has been unreachable since 00:00:00, for 10 min 21 s. 2 of 3 voters answer, 2 are needed, so losing one more"},
		"a lost learner": {[]health.Member{a, b, c, learner}, "", false, "warn", "Reads and writes work. l has been unreachable"},
		"two lost": {[]health.Member{a, lostB, lostC}, "LOST", true, "bad",
			"The group has lost its quorum, so only READONLY reads work. 1 of 3 voters answer, 2 are needed. The Keys screen"},
		"no leader": {[]health.Member{a, b, c}, "", true, "bad", "The group has no leader now"},
		"a full disk": {[]health.Member{a, b, lostC}, "FULLDISK", false, "bad",
			"b refuses writes that need more space, because its disk is full. FULLDISK, raised by b: why."},
		"above the quota": {[]health.Member{a, b, c}, "NOSPACE", false, "bad", "Writes that need more space are refused"},
		"a slow link": {[]health.Member{a, b, c}, "SLOWLINK", false, "warn",
			"Reads and writes work, but the network link to b is slow. SLOWLINK, raised by b: why."},
	} {
		g := &GroupPage{queriedAt: time.Unix(621, 0), group: health.Group{Members: test.members, HasLeader: !test.without}}
		if test.alarm != "" {
			g.group.Alarms = []health.Alarm{{Name: test.alarm, Member: "b", Reason: "why"}}
		}
		v := summarize(g)
		if says := v.Title + " " + v.Text; v.State != test.state || !strings.HasPrefix(says, test.says) {
			t.Errorf("%s: %s, %s\nwant %s, %s", name, v.State, says, test.state, test.says)
		}
	}
}

func TestSeverities(t *testing.T) {
	for alarms, want := range map[string]string{
		"": "ok ok ok", "NOSPACE:a": "bad bad bad", "FULLDISK:a": "bad ok ok", "FULLDISK:a FULLDISK:b": "bad bad bad",
		"NOMEMORY:b LOWDISK:c": "ok bad warn", "CORRUPT:c": "ok ok bad", "NOSPACE:of-another-shard": "ok ok ok",
	} {
		g := &health.Group{HasLeader: true}
		for _, id := range []string{"a", "b", "c"} {
			g.Members = append(g.Members, health.Member{ID: id, Role: "voter", Reachable: true})
		}
		for a := range strings.FieldsSeq(alarms) {
			name, member, _ := strings.Cut(a, ":")
			g.Alarms = append(g.Alarms, health.Alarm{Name: name, Node: member})
		}
		var marks []string
		for _, m := range g.Members {
			severity, _ := memberState(g, &m)
			marks = append(marks, severity)
		}
		if got := strings.Join(marks, " "); got != want {
			t.Errorf("%s: %s, want %s", alarms, got, want)
		}
	}
}

func TestReplicaGroupIsNotGreen(t *testing.T) {
	g, err := newConsole(t, &fakeNode{replies: map[string]string{
		"RAFT INFO": wire([]any{"node", "1"}), "RAFT MEMBERS": wire([]any{[]any{"node", "1", "role", "voter"}}),
		"INFO server clients memory persistence replication revisions databases": wire("slave_read_only:1\r\n"),
	}}).readGroup(t.Context(), spanShort)
	if err != nil || g.Summary.State != "note" || g.Members[0].State != "read-only" {
		t.Errorf("%+v, %v", g, err)
	}
}

func TestJournal(t *testing.T) {
	var j RecentLogLines
	log := slog.New(j.Handler(slog.NewTextHandler(new(strings.Builder), nil)))
	for range 3 {
		log.With("component", "raft").Warn("no connection", "to", "b")
		log.Info("once", "n", 1)
	}
	log.Debug("nobody asked for this")
	for range journalMax {
		log.Info("last")
	}
	list := j.Newest()
	if len(list) != 3 || list[0].Text != "last" || list[0].Count != journalMax || list[2].Attrs != "component=raft to=b" ||
		list[2].Count != 3 {
		t.Errorf("%+v", list)
	}
	for i := range 2 * journalMax {
		log.Info("many", "n", i)
	}
	if n := len(j.Newest()); n != journalMax {
		t.Errorf("%d lines are kept, want %d", n, journalMax)
	}
}

func TestFormat(t *testing.T) {
	for got, want := range map[string]string{
		formatDuration(59 * time.Second): "59 s", formatDuration(621 * time.Second): "10 min 21 s",
		formatDuration(49 * time.Hour):        "2 d 1 h",
		formatLatency(412 * time.Microsecond): "0.4 ms", formatLatency(122 * time.Millisecond): "122 ms",
		formatLatency(1530 * time.Millisecond): "1.5 s", formatLatency(time.Minute): "60 s",
		formatLatency(41 * time.Microsecond): "0.04 ms",
		groupDigits("253669"):                "253\u202f669", groupDigits("999"): "999", health.FormatSize(92 << 20): "92 MB",
		health.FormatSize(3): "3 bytes",
		printable("a`b\x1b"): `a\u0060b\u001b`,
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestSlow(t *testing.T) {
	entry := func(client string, at, us int64, name string) SlowCommand {
		return SlowCommand{Client: client, At: at, durationMicros: us, Took: formatLatency(time.Duration(us) * time.Microsecond),
			commandName: name}
	}
	s := &SlowCommandsPage{}
	s.rank([]SlowCommand{entry("a", 100, 9e3, "GET"), entry("b", 90, 12e3, "SORT"), entry("b", 95, 515e3, "LRANGE"),
		entry("b", 96, 20e3, "SORT"), entry("a", 10, 1e6, "OLD")}, 50)
	if s.Title != "547 ms of 556 ms in slow commands came from b" ||
		s.Text != "`LRANGE` 515 ms in 1 call, `SORT` 32 ms in 2 calls. The longest took 515 ms, at 00:01:35." || s.Total != 5 ||
		len(s.Dots) != 4 {
		t.Errorf("%s %s; %d in all, %d dots", s.Title, s.Text, s.Total, len(s.Dots))
	}
	s.rank([]SlowCommand{entry("often", 90, 11e3, "GET"), entry("often", 91, 11e3, "GET"), entry("once", 92, 3e6, "KEYS")}, 50)
	if !strings.HasSuffix(s.Title, "came from once") {
		t.Error(s.Title)
	}
	usage := map[string]*CommandUsage{}
	addUsage(usage, "cmdstat_get:calls=3,usec=300,usec_per_call=100.00,rejected_calls=1,failed_calls=1\r\n"+
		"latency_percentiles_usec_get:p50=4.0,p99=2500.5\r\ncmdstat_raft|hello:calls=9,usec=900\r\n")
	addUsage(usage,
		"cmdstat_get:calls=1000,usec=100\r\ncmdstat_config|get:calls=1,usec=100\r\nlatency_percentiles_usec_get:p50=3.0,p99=9000\r\n")
	s.fillUsage(usage)
	if len(s.Usage) != 2 || s.Usage[0].Command != "GET" || s.Usage[0].Share != 0.8 || s.Usage[0].Calls != "1\u202f003" ||
		s.Usage[0].P99 != "9.00" || s.Usage[0].Failed != "2" || s.Usage[1].Command != "CONFIG GET" {
		t.Errorf("%+v", s.Usage)
	}
}

func TestStoppedGroup(t *testing.T) {
	g, err := newConsole(t, &fakeNode{state: Stopped}).readGroup(t.Context(), spanShort)
	if err != nil || !strings.HasPrefix(g.Summary.Title, "The group has stopped") ||
		!strings.Contains(g.Summary.Text, "resume-after-power-loss") {
		t.Errorf("%+v, %v", g, err)
	}
}

func TestSummaryHasAgeOfBackup(t *testing.T) {
	leader := health.Member{Role: "voter", IsLeader: true, Reachable: true, Backup: health.BackupState{Status: "err", Age: time.Hour}}
	s := summarize(&GroupPage{group: health.Group{Members: []health.Member{leader}, HasLeader: true}})
	if !strings.HasSuffix(s.Text, "failing, and 1h0m0s old.") {
		t.Errorf("the summary is %q", s.Text)
	}
}
