package health

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestSummarize(t *testing.T) {
	for _, test := range []struct {
		group    Group
		alarms   string
		shard    string // the state of a shard
		severity Severity
		title    string
	}{
		{Group{3, 3, true, false, nil, 0}, "", "ok", OK, "Reads and writes work"},
		{Group{3, 3, true, true, nil, 0}, "", "", OK, "This replica group serves reads only"},
		{Group{3, 1, true, false, nil, 0}, "LOST", "", Outage, "The group has lost its quorum, so only READONLY reads work"},
		{Group{3, 3, false, false, nil, 0}, "", "", Outage, "The group has no leader now, so reads and writes wait"},
		{Group{3, 2, false, false, nil, 0}, "LOST POWERLOSS", "", Outage,
			"The group has stopped, because a majority of its voters may have lost writes in a crash"},
		{Group{3, 2, true, false, nil, 0}, "LOWDISK LOST", "", Warning, "Reads and writes work, but ams-1 is unreachable"},
		{Group{3, 3, true, false, nil, 0}, "LOST FULLDISK", "", Critical,
			"ams-1 refuses writes that need more space, because its disk is full"},
		{Group{3, 3, true, true, nil, 0}, "REPLICALAG", "", Warning,
			"This replica group serves reads only, but ams-1 lags behind its replication source"},
		{Group{3, 3, true, false, nil, 0}, "FUTURE", "", Warning, "Reads and writes work, but ams-1 has raised the alarm FUTURE"},
		{Group{3, 3, true, false, nil, 0}, "LOWDISK", "silent", Outage, "Some slots of the cluster are not served"},
		{Group{3, 3, true, false, nil, 0}, "", "restored", Outage, "Some slots of the cluster are not served"},
	} {
		var own []Alarm
		for name := range strings.FieldsSeq(test.alarms) {
			own = append(own, Alarm{Name: name, Node: "1", Member: "a:1"})
		}
		test.group.Alarms = Merge(own, []Shard{{State: test.shard, Leader: "b:1"}}, map[string]string{"1": "ams-1"})
		if s := Summarize(test.group); s.Severity != test.severity || s.Title != test.title {
			t.Errorf("%+v: %d, %q; want %d, %q", test.group, s.Severity, s.Title, test.severity, test.title)
		}
	}
}

func TestStalledVoterDoesNotCount(t *testing.T) {
	s := Summarize(Group{Voters: 3, ReachableVoters: 3, StalledVoters: 1, HasLeader: true, Alarms: []Alarm{{Name: Stalled, Member: "n3"}}})
	if s.Title != "Reads and writes work, but n3 does not replicate" ||
		s.QuorumText != "2 of 3 voters replicate, 2 are needed, so losing one more would stop the group" {
		t.Errorf("Summarize = %+v", s)
	}
}

func TestMerge(t *testing.T) {
	own := []Alarm{{LowDisk, "1", "a", "low"}, {Slots, "1", "a", "down"}}
	shards := []Shard{{Leader: "a", Alarms: own}, {Leader: "b", Alarms: []Alarm{{Slots, "2", "b", "down"}}}, {State: "silent"}}
	if got, want := Merge(own, shards, nil), []Alarm{{Slots, "1", "a, b", "down"}, own[0]}; !slices.Equal(got, want) {
		t.Errorf("Merge = %v, want %v", got, want)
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
