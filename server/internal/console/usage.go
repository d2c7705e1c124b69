package console

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/internal/client"
)

// usageShown is the number of commands in the table of time.
const usageShown = 10

// CommandUsage is what a command took since each node was started, or since CONFIG RESETSTAT.
type CommandUsage struct {
	Command string  `json:"command"`
	Share   float64 `json:"share"` // of the time of all commands
	Calls   string  `json:"calls"`
	Median  string  `json:"median"` // of the slowest node, in milliseconds
	P99     string  `json:"p99"`
	Failed  string  `json:"failed"`
}

// commandTotals is CommandUsage in numbers. Times are in microseconds.
type commandTotals struct {
	Calls  int64   `json:"calls"`
	Failed int64   `json:"failed"`
	Micros int64   `json:"us"`
	Median float64 `json:"median"`
	P99    float64 `json:"p99"`
}

func (t commandTotals) plus(other commandTotals) commandTotals {
	return commandTotals{t.Calls + other.Calls, t.Failed + other.Failed, t.Micros + other.Micros,
		max(t.Median, other.Median), max(t.P99, other.P99)}
}

// parseUsage reads lines such as
//
//	cmdstat_get:calls=3,usec=12,usec_per_call=4.00,rejected_calls=0,failed_calls=0
//	latency_percentiles_usec_get:p50=4.015,p99=6.015,p99.9=6.015
func parseUsage(info map[string]string) map[string]commandTotals {
	all := map[string]commandTotals{}
	for name, value := range info {
		command, isCounts := strings.CutPrefix(name, "cmdstat_")
		if container, _, _ := strings.Cut(command, "|"); !isCounts || container == memberCommand {
			continue
		}
		counts, percentiles := subfields(value), subfields(info["latency_percentiles_usec_"+command])
		all[command] = commandTotals{
			Calls: client.Number(counts["calls"]), Micros: client.Number(counts["usec"]),
			Failed: client.Number(counts["failed_calls"]) + client.Number(counts["rejected_calls"]),
			Median: parseFloat(percentiles["p50"]), P99: parseFloat(percentiles["p99"]),
		}
	}
	return all
}

// subfields parses a value of INFO such as "calls=3,usec=12".
func subfields(value string) map[string]string {
	fields := map[string]string{}
	for part := range strings.SplitSeq(value, ",") {
		key, v, _ := strings.Cut(part, "=")
		fields[key] = v
	}
	return fields
}

// parseFloat returns 0 for text that is no number.
func parseFloat(text string) float64 {
	f, _ := strconv.ParseFloat(text, 64)
	return f
}

// usageTable returns the table of time, with the commands that took the most first.
func usageTable(usage map[string]commandTotals) (rows []CommandUsage) {
	var total int64
	for _, u := range usage {
		total += u.Micros
	}
	commands := slices.SortedFunc(maps.Keys(usage), func(a, b string) int {
		return cmp.Or(cmp.Compare(usage[b].Micros, usage[a].Micros), strings.Compare(a, b))
	})
	for _, command := range commands[:min(len(commands), usageShown)] {
		u := usage[command]
		rows = append(rows, CommandUsage{
			Command: strings.ToUpper(strings.ReplaceAll(command, "|", " ")), Share: float64(u.Micros) / float64(max(total, 1)),
			Calls: groupDigits(strconv.FormatInt(u.Calls, 10)), Failed: groupDigits(strconv.FormatInt(u.Failed, 10)),
			Median: milliseconds(u.Median), P99: milliseconds(u.P99),
		})
	}
	return rows
}

// milliseconds writes microseconds as milliseconds, with two decimals below 100 ms.
func milliseconds(us float64) string {
	if us == 0 {
		return ""
	}
	digits := 2
	if us >= 100_000 {
		digits = 0
	}
	return strconv.FormatFloat(us/1000, 'f', digits, 64)
}
