package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/pool"
)

// Limits of the third screen.
const (
	slowlogCount  = "128" // entries of each node's slow log
	slowShown     = 20    // lines of the list
	dotsMax       = 600   // in the chart
	argMax        = 100   // bytes of an argument
	argsShown     = 8
	usageShown    = 10 // commands in the table of time
	slowChartSpan = spanShort
)

// SlowCommandsPage is the content of the third screen.
type SlowCommandsPage struct {
	Title     string           `json:"title"`
	Text      string           `json:"text"`
	Threshold string           `json:"threshold"` // the duration from which a command counts as slow; "" if the slow log is disabled
	Total     int              `json:"total"`     // entries of the logs
	Recent    int              `json:"recent"`    // entries of the chart
	Entries   []SlowCommand    `json:"entries"`   // the newest
	Dots      []SlowChartPoint `json:"dots"`
	Clients   []SlowClient     `json:"clients"`           // by the total time of their slow commands, descending
	NoUsage   string           `json:"nousage,omitempty"` // why the user gets no Usage
	Usage     []CommandUsage   `json:"usage"`
	Missing   []string         `json:"missing"` // members that gave no answer
	Lost      []MemberRow      `json:"unreachable"`
	Span      int64            `json:"span"` // of the chart, in seconds
}

// SlowCommand is an entry of a slow log.
type SlowCommand struct {
	At     int64      `json:"at"` // seconds since 1970
	Took   string     `json:"took"`
	Args   []*Excerpt `json:"args"`
	More   int        `json:"more,omitempty"` // arguments that are left out
	Client string     `json:"client"`
	Node   string     `json:"node"`

	commandName    string // of the command
	durationMicros int64
	slowLogID      int64
}

// SlowChartPoint is a slow command in the chart.
type SlowChartPoint struct {
	At     int64  `json:"at"`
	Us     int64  `json:"us"`
	Client string `json:"client"`
}

// SlowClient is a client with the number and the time of its slow commands.
type SlowClient struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
	Took  string `json:"took"`

	totalMicros int64
}

// CommandUsage is what a command took since each node was started, or since CONFIG RESETSTAT.
type CommandUsage struct {
	Command string  `json:"command"`
	Share   float64 `json:"share"` // of the time of all commands
	Calls   string  `json:"calls"`
	Median  string  `json:"median"` // of the slowest node, in milliseconds
	P99     string  `json:"p99"`
	Failed  string  `json:"failed"`

	callCount, failedCount, totalMicros int64
	median, p99                         float64
}

// memberCommand is the command that members send each other.
const memberCommand = "raft"

func (c userConsole) slow(ctx context.Context, _ struct{}) (any, error) {
	if why := c.missingPermissions("slowlog|get"); why != "" {
		return &SlowCommandsPage{Title: "Slow commands are not shown.", Text: why}, nil
	}
	g, err := c.readGroup(ctx, spanShort)
	if err != nil {
		return nil, err
	}
	if g.Members == nil {
		return nil, httpError{200, g.Summary.Title}
	}
	own, err := c.connect(ctx, 0, true)
	if err != nil {
		return nil, err
	}
	defer own.close()
	s := &SlowCommandsPage{Span: int64(slowChartSpan / time.Second)}
	limit, err := own.do("CONFIG", "GET", "slowlog-log-slower-than")
	if err != nil {
		return nil, err
	}
	if us := client.Number(limit.Pairs()["slowlog-log-slower-than"]); us >= 0 {
		s.Threshold = formatLatency(time.Duration(us) * time.Microsecond)
	}
	logs, usage := c.querySlowlogs(ctx, own, g, s)
	s.rank(logs, time.Now().Unix()-s.Span)
	s.NoUsage = c.missingPermissions("info")
	if s.NoUsage == "" {
		s.fillUsage(usage)
	}
	return s, nil
}

// querySlowlogs queries all reachable members concurrently.
func (c *Console) querySlowlogs(
	ctx context.Context, own *commandSender, g *GroupPage, s *SlowCommandsPage,
) (logs []SlowCommand, usage map[string]*CommandUsage) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg pool.Group
	usage = map[string]*CommandUsage{}
	for _, m := range g.Members {
		if !m.reachable {
			mu.Lock()
			s.Lost, s.Missing = append(s.Lost, MemberRow{Name: m.Name, LastContact: m.LastContact}), append(s.Missing, m.Name)
			mu.Unlock()
			continue
		}
		wg.Go(func() {
			log, info, err := c.querySlowlog(ctx, own, &m)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				s.Missing = append(s.Missing, m.Name)
				return
			}
			logs = append(logs, log...)
			addUsage(usage, info)
		})
	}
	wg.Wait()
	slices.Sort(s.Missing)
	return logs, usage
}

func (c *Console) querySlowlog(ctx context.Context, own *commandSender, m *MemberRow) (log []SlowCommand, info string, err error) {
	a := own
	if !m.IsSelf {
		other, err := c.connectMember(ctx, m.Address)
		if err != nil {
			return nil, "", err
		}
		defer other.close()
		a = other
	}
	r, err := a.do("SLOWLOG", "GET", slowlogCount)
	if err != nil {
		return nil, "", err
	}
	for _, e := range r.List {
		if entry, ok := readSlow(e); ok {
			entry.Node = m.Name
			log = append(log, entry)
		}
	}
	text, err := a.do("INFO", "commandstats", "latencystats")
	return log, text.Text, err
}

// readSlow parses an entry of a slow log. ok is false for commands between members.
func readSlow(r client.Reply) (e SlowCommand, ok bool) {
	if len(r.List) < 6 || len(r.List[3].List) == 0 {
		return e, false
	}
	args := r.List[3].List
	e = SlowCommand{slowLogID: client.Number(r.List[0].Text), At: client.Number(r.List[1].Text),
		durationMicros: client.Number(r.List[2].Text),
		commandName:    printable(strings.ToUpper(args[0].Text))}
	e.Took = formatLatency(time.Duration(e.durationMicros) * time.Microsecond)
	e.Client = printable(cmp.Or(r.List[5].Text, hostOf(r.List[4].Text)))
	for _, a := range args[:min(len(args), argsShown)] {
		e.Args = append(e.Args, excerpt(a.Text, argMax))
	}
	e.Args[0].Text = BinarySafeString(strings.ToUpper(string(e.Args[0].Text)))
	e.More = len(args) - len(e.Args)
	return e, !strings.EqualFold(args[0].Text, memberCommand)
}

// rank sorts the entries, newest first, and writes the title, which names the client whose recent
// entries took the most time.
func (s *SlowCommandsPage) rank(logs []SlowCommand, since int64) {
	slices.SortFunc(logs, func(a, b SlowCommand) int {
		return cmp.Or(cmp.Compare(b.At, a.At), strings.Compare(a.Node, b.Node), cmp.Compare(b.slowLogID, a.slowLogID))
	})
	s.Total = len(logs)
	s.Entries = logs[:min(len(logs), slowShown)]
	recent, total := 0, int64(0)
	for recent < len(logs) && logs[recent].At >= since {
		total += logs[recent].durationMicros
		recent++
	}
	s.Recent = recent
	for _, e := range logs[:min(recent, dotsMax)] {
		s.Dots = append(s.Dots, SlowChartPoint{e.At, e.durationMicros, e.Client})
	}
	s.Clients = sumByName(logs[:recent], func(e SlowCommand) string { return e.Client })
	if recent == 0 {
		s.Title = "No command was slow in the last 15 minutes"
		if s.Threshold == "" {
			s.Title, s.Text = "The slow log is disabled", "`slowlog-log-slower-than` is negative."
		}
		return
	}
	first := s.Clients[0]
	clientEntries := slices.DeleteFunc(slices.Clone(logs[:recent]), func(e SlowCommand) bool { return e.Client != first.Name })
	longest := slices.MaxFunc(clientEntries, func(a, b SlowCommand) int { return cmp.Compare(a.durationMicros, b.durationMicros) })
	s.Title = fmt.Sprintf("%s of %s in slow commands came from %s", first.Took, formatLatency(time.Duration(total)*time.Microsecond),
		first.Name)
	var parts []string
	for _, command := range sumByName(clientEntries, func(e SlowCommand) string { return e.commandName }) {
		parts = append(parts, fmt.Sprintf("`%s` %s in %d %s",
			command.Name, command.Took, command.Count, pluralize(command.Count, "call", "calls")))
	}
	s.Text = strings.Join(parts[:min(len(parts), 5)], ", ") + ". The longest took " + longest.Took + ", at " +
		time.Unix(longest.At, 0).UTC().Format(time.TimeOnly) + "."
}

// sumByName adds up the entries that have the same name, and returns the sums with the longest
// first.
func sumByName(entries []SlowCommand, name func(SlowCommand) string) []SlowClient {
	sums := map[string]SlowClient{}
	for _, e := range entries {
		sum := sums[name(e)]
		us := sum.totalMicros + e.durationMicros
		sums[name(e)] = SlowClient{
			Name: name(e), Count: sum.Count + 1, Took: formatLatency(time.Duration(us) * time.Microsecond), totalMicros: us,
		}
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b SlowClient) int {
		return cmp.Or(cmp.Compare(b.totalMicros, a.totalMicros), strings.Compare(a.Name, b.Name))
	})
}

// addUsage reads lines such as
//
//	cmdstat_get:calls=3,usec=12,usec_per_call=4.00,rejected_calls=0,failed_calls=0
//	latency_percentiles_usec_get:p50=4.015,p99=6.015,p99.9=6.015
func addUsage(all map[string]*CommandUsage, info string) {
	for name, value := range client.InfoFields(info) {
		command, counts := strings.CutPrefix(name, "cmdstat_")
		if !counts {
			var ok bool
			if command, ok = strings.CutPrefix(name, "latency_percentiles_usec_"); !ok {
				continue
			}
		}
		if container, _, _ := strings.Cut(command, "|"); container == memberCommand {
			continue
		}
		u := all[command]
		if u == nil {
			u = &CommandUsage{Command: strings.ToUpper(strings.ReplaceAll(command, "|", " "))}
			all[command] = u
		}
		fields := map[string]string{}
		for part := range strings.SplitSeq(value, ",") {
			key, v, _ := strings.Cut(part, "=")
			fields[key] = v
		}
		if counts {
			u.callCount += client.Number(fields["calls"])
			u.totalMicros += client.Number(fields["usec"])
			u.failedCount += client.Number(fields["failed_calls"]) + client.Number(fields["rejected_calls"])
			continue
		}
		u.median = max(u.median, parseFloat(fields["p50"]))
		u.p99 = max(u.p99, parseFloat(fields["p99"]))
	}
}

// parseFloat returns 0 for text that is no number.
func parseFloat(text string) float64 {
	f, _ := strconv.ParseFloat(text, 64)
	return f
}

// fillUsage fills in the table of time, with the commands that took the most first.
func (s *SlowCommandsPage) fillUsage(usage map[string]*CommandUsage) {
	var total int64
	for _, name := range slices.Sorted(maps.Keys(usage)) {
		total += usage[name].totalMicros
		s.Usage = append(s.Usage, *usage[name])
	}
	slices.SortStableFunc(s.Usage, func(a, b CommandUsage) int { return cmp.Compare(b.totalMicros, a.totalMicros) })
	s.Usage = s.Usage[:min(len(s.Usage), usageShown)]
	for i := range s.Usage {
		u := &s.Usage[i]
		u.Share = float64(u.totalMicros) / float64(max(total, 1))
		u.Calls, u.Failed = groupDigits(strconv.FormatInt(u.callCount, 10)), groupDigits(strconv.FormatInt(u.failedCount, 10))
		u.Median, u.P99 = milliseconds(u.median), milliseconds(u.p99)
	}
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
