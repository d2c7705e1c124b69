package status

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/redoubt-db/redoubt/internal/health"
)

// listedMax is the number of local members in the table, of databases, and of names in a warning.
const listedMax = 8

// Write writes the summary, the alarms, and tables of the members and the shards.
func (g *Group) Write(w io.Writer) error {
	summary := g.Summary()
	if summary.CausingAlarm == nil {
		fmt.Fprintf(w, "%s: %s.\n", summary.Title, summary.QuorumText)
	} else {
		fmt.Fprintf(w, "%s. %s.\n", printable(summary.Title), health.Capitalize(summary.QuorumText))
	}
	if g.Advice != "" && !health.IsRaised(g.Alarms, health.PowerLoss, g.QueriedID) { // that alarm has the same text
		fmt.Fprintf(w, "%s waits: %s.\n", printable(g.QueriedAddress), printable(g.Advice))
	}
	if text := g.LocalsText(); text != "" {
		fmt.Fprintf(w, "%s.\n", text)
	}
	if link := g.ReplicationLink(); link.Source != "" {
		fmt.Fprintf(w, "Replica of %s.\n", printable(link.String()))
	}
	for _, a := range g.Alarms {
		fmt.Fprintf(w, "ALARM %s, %s %s: %s\n", printable(a.Name), health.Attribution(a.Name), printable(a.Member), printable(a.Reason))
	}
	if len(g.Alarms) == 0 {
		fmt.Fprintln(w, "No alarm is raised.")
	}
	if b := g.Backup(); b.Status != "" {
		fmt.Fprintf(w, "%s.\n", b)
	}
	for _, warning := range g.warnings() {
		fmt.Fprintf(w, "WARNING from %s: %s.\n", printable(g.joinNames(warning.Members)), printable(warning.Text))
	}
	g.writeDatabases(w)
	fmt.Fprintf(w, "Revision %s, term %s, as seen by %s\n\n",
		printable(cmp.Or(g.Revision, "unknown")), printable(g.Term), printable(g.QueriedAddress))
	var newest int64
	for _, m := range g.Members {
		newest = max(newest, m.AppliedIndex)
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tROLE\tADDRESS\tVERSION\tUP\tBEHIND\tDISK SYNC\tCLIENTS\tMEMORY\tDATA\tSTATE")
	listed := g.listedMembers()
	for _, m := range listed {
		role := m.Role
		if m.IsLeader {
			role = "leader"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t", printable(m.Name), printable(role), printable(m.Address))
		if m.Err != nil {
			fmt.Fprintf(table, "-\t-\t%s\t-\t-\t-\t-\t%s\n", formatLag(newest, m.AppliedIndex), failure(&m))
			continue
		}
		state := "answers"
		if health.IsRaised(g.Alarms, health.Stalled, m.ID) {
			state = "STALLED"
		} else if m.IsStopping {
			state = "STOPPING"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\t%s\t%s\t%s\n",
			printable(m.Version), health.FormatDuration(m.Uptime), formatLag(newest, m.AppliedIndex), formatSyncTime(m.LogSyncTime),
			m.ClientCount, health.FormatSize(m.MemoryBytes), health.FormatSize(m.DiskBytes), state)
	}
	if more := len(g.Members) - len(listed); more > 0 {
		fmt.Fprintf(table, "... and %d more local members, which --json lists\n", more)
	}
	if err := table.Flush(); err != nil || len(g.Shards) == 0 {
		return err
	}
	return g.writeShards(w)
}

// writeDatabases writes the sizes of the largest databases.
func (g *Group) writeDatabases(w io.Writer) {
	list := slices.Clone(g.Databases())
	slices.SortStableFunc(list, func(a, b health.Database) int { return cmp.Compare(b.Bytes, a.Bytes) })
	var parts []string
	for _, d := range list[:min(len(list), listedMax)] {
		parts = append(parts, fmt.Sprintf("db%d %s", d.Number, health.FormatSize(d.Bytes)))
	}
	if more := len(list) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more, which --json lists", more))
	}
	title := "Databases"
	if len(g.Shards) > 1 {
		title = "Databases in this shard"
	}
	if len(parts) > 0 {
		fmt.Fprintf(w, "%s: %s.\n", title, strings.Join(parts, ", "))
	}
}

// listedMembers returns the rows of the table. Among many local members it prefers the one that was
// asked, then those that do not answer, and then those that are furthest behind.
func (g *Group) listedMembers() []health.Member {
	first := slices.IndexFunc(g.Members, func(m health.Member) bool { return m.IsLocal() })
	if first < 0 || len(g.Members)-first <= listedMax {
		return g.Members
	}
	rank := func(m health.Member) int64 {
		if m.ID == g.QueriedID {
			return math.MinInt64
		}
		return m.AppliedIndex
	}
	list := slices.Clone(g.Members)
	slices.SortStableFunc(list[first:], func(a, b health.Member) int { return cmp.Compare(rank(a), rank(b)) })
	return list[:first+listedMax]
}

func (g *Group) joinNames(names []string) string {
	if len(names) > listedMax && g.LocalsText() != "" {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:listedMax], ", "), len(names)-listedMax)
	}
	return strings.Join(names, ", ")
}

func (g *Group) writeShards(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nSHARD\tSTATE\tLEADER\tKEYS\tBYTES\tSLOTS")
	for _, s := range g.Shards {
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%d\t%s\n",
			printable(s.ID), printable(s.State), printable(s.Leader), s.Keys, s.Bytes, printable(s.Slots))
	}
	for _, s := range g.Shards {
		for _, note := range s.Notes() {
			fmt.Fprintf(table, "Shard %s: %s\n", printable(s.ID), printable(note))
		}
	}
	return table.Flush()
}

// failure describes why a member did not reply. It distinguishes a lost member from one that only
// this machine cannot reach.
func failure(m *health.Member) string {
	err := m.Err
	for next := errors.Unwrap(err); next != nil; next = errors.Unwrap(err) {
		err = next
	}
	if m.Reachable {
		return "works, but gave no answer here: " + printable(err.Error())
	}
	if m.IsLocal() {
		return "absent for " + health.FormatDuration(m.UnreachableFor)
	}
	return "LOST: " + printable(err.Error())
}

// formatLag formats the number of log entries that a member lacks. Even a healthy member lacks some
// between two reports.
func formatLag(newest, applied int64) string {
	switch {
	case applied < 0:
		return "-"
	case applied == newest:
		return "0"
	}
	return fmt.Sprintf("%d entries", newest-applied)
}

// formatSyncTime returns "-" for a member that has not synced recently.
func formatSyncTime(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return d.Round(10 * time.Microsecond).String()
}

// printable escapes control characters. Names come from other machines, and a terminal would
// interpret such characters.
func printable(text string) string {
	if strings.IndexFunc(text, unprintable) < 0 {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if unprintable(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func unprintable(r rune) bool { return !unicode.IsPrint(r) }
