package status

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
)

// Summary describes in a sentence whether the group works, and returns whether it does.
func (g *Group) Summary() (sentence string, works bool) {
	voters, reachable, leader := 0, 0, ""
	for _, m := range g.Members {
		if m.IsLeader {
			leader = printable(m.Name)
		}
		if m.Role != "voter" {
			continue
		}
		voters++
		if m.Reachable || m.Err == nil {
			reachable++
		}
	}
	needed := voters/2 + 1
	count := fmt.Sprintf("%d of %d voters answer, %d are needed", reachable, voters, needed)
	switch {
	case reachable < needed:
		return "The group has lost its quorum: no writes, and no reads but those of READONLY. " + count + ".", false
	case leader == "":
		return "The group has no leader now: writes wait. " + count + ".", false
	case slices.ContainsFunc(g.Alarms, refusesWrites):
		return "Reads and deletes work, but writes that grow the data are refused, as the alarms say: " + count + ".", true
	case voters == 1:
		return "Reads and writes work. The group is one node: without it both stop.", true
	case reachable == needed:
		return "Reads and writes work. Losing one more voter would stop both: " + count + ".", true
	}
	return "Reads and writes work: " + count + ".", true
}

func refusesWrites(a Alarm) bool {
	return a.Name == "NOSPACE" || a.Name == "FULLDISK" || a.Name == "NOMEMORY"
}

// Write writes the summary, the alarms and a table of the members.
func (g *Group) Write(w io.Writer) error {
	summary, _ := g.Summary()
	fmt.Fprintln(w, summary)
	for _, a := range g.Alarms {
		fmt.Fprintf(w, "ALARM %s, raised by %s: %s\n", printable(a.Name), printable(a.Node), printable(a.Reason))
	}
	if len(g.Alarms) == 0 {
		fmt.Fprintln(w, "No alarm is raised.")
	}
	fmt.Fprintf(w, "Revision %s, term %s, as seen by %s\n\n", printable(g.Revision), printable(g.Term), printable(g.Source))
	var newest int64
	for _, m := range g.Members {
		newest = max(newest, m.Applied)
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tROLE\tADDRESS\tVERSION\tUP\tBEHIND\tDISK SYNC\tCLIENTS\tMEMORY\tDATA\tSTATE")
	for _, m := range g.Members {
		role := m.Role
		if m.IsLeader {
			role = "leader"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t", printable(m.Name), printable(role), printable(m.Address))
		if m.Err != nil {
			fmt.Fprintf(table, "-\t-\t%s\t-\t-\t-\t-\t%s\n", formatLag(newest-m.Applied), m.failure())
			continue
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\t%s\t%s\tanswers\n",
			printable(m.Version), formatDuration(m.Uptime), formatLag(newest-m.Applied), formatSyncTime(m.SyncTime),
			m.Clients, formatSize(m.Memory), formatSize(m.Disk))
	}
	return table.Flush()
}

// failure describes why a member did not reply. It distinguishes a lost member from one that only
// this machine cannot reach.
func (m *Member) failure() string {
	err := m.Err
	for next := errors.Unwrap(err); next != nil; next = errors.Unwrap(err) {
		err = next
	}
	if m.Reachable {
		return "works, but gave no answer here: " + printable(err.Error())
	}
	return "LOST: " + printable(err.Error())
}

// formatLag formats the number of log entries that a member lacks. Even a healthy member lacks some
// between two reports.
func formatLag(entries int64) string {
	if entries == 0 {
		return "0"
	}
	return fmt.Sprintf("%d entries", entries)
}

// formatSyncTime returns "-" for a member that has not synced recently.
func formatSyncTime(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return d.Round(10 * time.Microsecond).String()
}

// formatDuration formats a duration in the largest unit that gives a number of at least two.
func formatDuration(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d min", d/time.Minute)
	}
	return fmt.Sprintf("%d s", d/time.Second)
}

func formatSize(bytes int64) string {
	switch {
	case bytes >= 10<<30:
		return fmt.Sprintf("%d GB", bytes>>30)
	case bytes >= 10<<20:
		return fmt.Sprintf("%d MB", bytes>>20)
	}
	return fmt.Sprintf("%d kB", bytes>>10)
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
