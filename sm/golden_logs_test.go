package sm

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/release"
)

// goldenStart is the log time at which each case starts, in milliseconds.
const goldenStart = 1_800_000_000_000

// goldenLog is a case as log entries, one for each request.
type goldenLog struct {
	name    string
	entries []entry

	t       *testing.T
	table   *command.Table
	version uint64
	now     int64
}

func goldenCases(t *testing.T) []release.Case {
	cases, err := release.Cases()
	if err != nil {
		t.Fatal(err)
	}
	return cases
}

// goldenLogs returns the logs that are recorded for a semantics version: each case in each way in
// which a client can send it.
func goldenLogs(t *testing.T, version uint64) []*goldenLog {
	logs := []*goldenLog{{name: "random", entries: randomGoldenLog(t, version)}}
	for _, c := range goldenCases(t) {
		if version < c.SemanticsMin {
			continue
		}
		add := func(way string) *goldenLog {
			logs = append(logs, newGoldenLog(t, c.Name+"-"+way, version))
			return logs[len(logs)-1]
		}
		direct := add("direct")
		for _, line := range c.Lines {
			direct.direct(line)
		}
		if slices.ContainsFunc(c.Lines, func(line []string) bool { return line[0][0] == ' ' }) {
			continue
		}
		add("multi").multi(c.Lines)
		if version >= uint64(keyspace.SemanticsOfScripts) {
			add("script").scripted(release.RESP2, c.Lines)
			add("script-resp3").scripted(release.RESP3, c.Lines)
			add("script-variants").scripted(release.Variants, c.Lines)
		}
	}
	return logs
}

func newGoldenLog(t *testing.T, name string, version uint64) *goldenLog {
	l := &goldenLog{name: name, t: t, table: command.NewTable(command.Families()...), version: version, now: goldenStart}
	l.entries = []entry{{1, AppendIncarnate(nil, testNode, 1)}}
	l.direct([]string{SemanticsCommand, strconv.FormatUint(version, 10)})
	l.direct([]string{ClockCommand, strconv.Itoa(goldenStart)})
	return l
}

func (l *goldenLog) add(request []byte) {
	n := uint64(len(l.entries))
	h := BatchHeader{Node: testNode, Incarnation: 1, Number: n, Now: l.now, Seed: n * seedStep, Count: 1}
	l.entries = append(l.entries, entry{n + 1, SealBatch(nil, h, request)})
}

// proposed reports whether a server would put the command into a log of this version.
func (l *goldenLog) proposed(line []string) bool {
	args := op{args: line}.bytes()
	known := l.table.Lookup(args[0]) != nil || machineCommands[line[0]] != nil
	return known && uint64(requiredSemantics(l.table, args)) <= l.version
}

func (l *goldenLog) number(word string) uint64 {
	n, err := strconv.ParseUint(word, 10, 64)
	if err != nil {
		l.t.Fatalf("%s: %v", l.name, err)
	}
	return n
}

func (l *goldenLog) direct(line []string) {
	switch {
	case line[0] == "@wait":
		l.now += int64(l.number(line[1]))
		l.direct([]string{command.Tick})
	case line[0] == "@followed":
		if l.version >= uint64(keyspace.SemanticsOfReplicaGroups) && l.proposed(line[4:]) {
			ops := []MultiCommand{{Args: op{args: line[4:]}.bytes()}}
			l.add(AppendFromSource(nil, l.number(line[1]), l.number(line[2]), l.number(line[3]), 0, ops))
		}
	case l.proposed(line):
		l.add(AppendCommand(nil, 0, op{args: line}.bytes()))
	}
}

func (l *goldenLog) multi(lines [][]string) {
	var ops []MultiCommand
	for _, line := range lines {
		if l.proposed(line) {
			ops = append(ops, MultiCommand{Args: op{args: line}.bytes()})
		}
	}
	l.add(AppendMulti(nil, nil, ops))
}

// scripted has a script call each command, also those that the version does not have yet.
func (l *goldenLog) scripted(mode release.Mode, lines [][]string) {
	for _, line := range lines {
		if !strings.HasPrefix(line[0], "@") {
			line = release.Stored(mode, line)
		}
		l.direct(line)
	}
}
