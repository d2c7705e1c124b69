package health

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func threeVoters(reachable int, hasLeader, isReplica bool) Group {
	g := Group{HasLeader: hasLeader}
	for i, id := range []string{"1", "2", "3"} {
		g.Members = append(g.Members, Member{ID: id, Name: "ams-" + id, Role: "voter", Reachable: i < reachable})
	}
	if isReplica {
		g.Members[0].ReplicationLink.Source = "source:1"
	}
	return g
}

func TestSummary(t *testing.T) {
	for _, test := range []struct {
		group    Group
		alarms   string
		shard    string // the state of a shard
		severity Severity
		title    string
	}{
		{threeVoters(3, true, false), "", "ok", OK, "Reads and writes work"},
		{threeVoters(3, true, true), "", "", OK, "This replica group serves reads only"},
		{threeVoters(1, true, false), "LOST", "", Outage, "The group has lost its quorum, so only READONLY reads work"},
		{threeVoters(3, false, false), "", "", Outage, "The group has no leader now, so reads and writes wait"},
		{threeVoters(2, false, false), "LOST POWERLOSS", "", Outage,
			"The group has stopped, because a majority of its voters may have lost writes in a crash"},
		{threeVoters(2, true, false), "LOWDISK LOST", "", Warning, "Reads and writes work, but ams-1 is unreachable"},
		{threeVoters(3, true, false), "LOST FULLDISK", "", Critical,
			"ams-1 refuses writes that need more space, because its disk is full"},
		{threeVoters(3, true, true), "REPLICALAG", "", Warning,
			"This replica group serves reads only, but ams-1 lags behind its replication source"},
		{threeVoters(3, true, false), "FUTURE", "", Warning, "Reads and writes work, but ams-1 has raised the alarm FUTURE"},
		{threeVoters(3, true, false), "LOWDISK", "silent", Outage, "Some slots of the cluster are not served"},
		{threeVoters(3, true, false), "", "restored", Outage, "Some slots of the cluster are not served"},
	} {
		for name := range strings.FieldsSeq(test.alarms) {
			test.group.Alarms = append(test.group.Alarms, Alarm{Name: name, Node: "1", Member: "a:1"})
		}
		test.group.SetShards([]Shard{{State: test.shard, Leader: "b:1"}})
		if s := test.group.Summary(); s.Severity != test.severity || s.Title != test.title {
			t.Errorf("%+v: %d, %q; want %d, %q", test.group, s.Severity, s.Title, test.severity, test.title)
		}
	}
}

func TestStalledVoterDoesNotCount(t *testing.T) {
	g := threeVoters(3, true, false)
	g.Alarms = []Alarm{{Name: Stalled, Node: "3", Member: "n3"}}
	s := g.Summary()
	if s.Title != "Reads and writes work, but n3 does not replicate" ||
		s.QuorumText != "2 of 3 voters replicate, 2 are needed, so losing one more would stop the group" {
		t.Errorf("Summary = %+v", s)
	}
}

func TestMerge(t *testing.T) {
	own := []Alarm{{LowDisk, "1", "a", "low"}, {Slots, "1", "a", "down"}}
	shards := []Shard{{Leader: "a", Alarms: own}, {Leader: "b", Alarms: []Alarm{{Slots, "2", "b", "down"}}}, {State: "silent"}}
	if got, want := merge(own, shards, nil), []Alarm{{Slots, "1", "a, b", "down"}, own[0]}; !slices.Equal(got, want) {
		t.Errorf("merge = %v, want %v", got, want)
	}
}

// TestKindsAreDocumentedAndAlerted compares Kinds with the manual, and with the alarms for which
// the alert rules page.
func TestKindsAreDocumentedAndAlerted(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	manual, rules := read("../../docs/alarms.md"), read("../../dist/monitoring/alerts.yaml")
	var urgent []string
	for _, k := range Kinds() {
		severity := map[Severity]string{Warning: "warning", Critical: "critical", Outage: "outage"}[k.Severity]
		if !regexp.MustCompile("(?m)^\\| \\[?`" + k.Name + "`[^|]*\\| " + severity + " \\|").MatchString(manual) {
			t.Errorf("docs/alarms.md has no row for %s with the severity %s", k.Name, severity)
		}
		if k.Severity > Warning {
			urgent = append(urgent, k.Name)
		}
	}
	for _, selector := range []string{`alarm=~"` + strings.Join(urgent, "|") + `"`, `alarm!~"LOST|` + strings.Join(urgent, "|") + `"`} {
		if !strings.Contains(rules, selector) {
			t.Errorf("alerts.yaml has no rule for %s", selector)
		}
	}
}
