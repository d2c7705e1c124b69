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
)

// Limits of the third screen.
const (
	slowAsked  = "128" // entries of each node's slow log
	slowShown  = 20    // lines of the list
	dotsMax    = 600   // in the chart
	argMax     = 100   // bytes of an argument
	argsShown  = 8
	usageShown = 10 // commands in the table of time
	spanOfSlow = spanShort
)

// Slow is the content of the third screen.
type Slow struct {
	Title     string        `json:"title"`
	Text      string        `json:"text"`
	Threshold string        `json:"threshold"` // the time from which a command counts as slow; "" if slow commands are not noted
	Total     int           `json:"total"`     // entries of the logs
	Recent    int           `json:"recent"`    // entries of the chart
	Entries   []SlowCommand `json:"entries"`   // the newest
	Dots      []SlowDot     `json:"dots"`
	Clients   []SlowClient  `json:"clients"` // by how many slow commands they sent, most first
	Usage     []Usage       `json:"usage"`
	Missing   []string      `json:"missing"` // members that gave no answer
	Lost      []Member      `json:"lost"`
	Span      int64         `json:"span"` // of the chart, in seconds
}

// SlowCommand is an entry of a slow log.
type SlowCommand struct {
	At     int64    `json:"at"` // seconds since 1970
	Took   string   `json:"took"`
	Args   []*Piece `json:"args"`
	More   int      `json:"more,omitempty"` // arguments that are left out
	Client string   `json:"client"`
	Node   string   `json:"node"`

	name string // of the command
	us   int64
	id   int64
}

// SlowDot is a slow command in the chart.
type SlowDot struct {
	At     int64  `json:"at"`
	Us     int64  `json:"us"`
	Client string `json:"client"`
}

// SlowClient is a client with the number of its slow commands.
type SlowClient struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
}

// Usage is what a command took since each node was started, or since CONFIG RESETSTAT.
type Usage struct {
	Command string  `json:"command"`
	Share   float64 `json:"share"` // of the time of all commands
	Calls   string  `json:"calls"`
	Median  string  `json:"median"` // of the slowest node, in milliseconds
	P99     string  `json:"p99"`
	Failed  string  `json:"failed"`

	calls, failed, us int64
	median, p99       float64
}

// amongMembers is the command that members send each other.
const amongMembers = "raft"

func (c *Console) slow(ctx context.Context, _ struct{}) (any, error) {
	g, err := c.readGroup(ctx, spanShort)
	if err != nil {
		return nil, err
	}
	if g.Verdict.State == "wait" {
		return nil, fault{200, g.Verdict.Title}
	}
	own, err := c.ask(ctx, 0, true)
	if err != nil {
		return nil, err
	}
	defer own.close()
	s := &Slow{Span: int64(spanOfSlow / time.Second)}
	limit, err := own.do("CONFIG", "GET", "slowlog-log-slower-than")
	if err != nil {
		return nil, err
	}
	if us := client.Number(limit.Pairs()["slowlog-log-slower-than"]); us >= 0 {
		s.Threshold = took(time.Duration(us) * time.Microsecond)
	}
	logs, usage := c.askSlow(ctx, own, g, s)
	s.rank(logs, time.Now().Unix()-s.Span)
	s.share(usage)
	return s, nil
}

// askSlow asks all members that are heard, at the same time.
func (c *Console) askSlow(ctx context.Context, own *asker, g *Group, s *Slow) (logs []SlowCommand, usage map[string]*Usage) {
	ctx, cancel := context.WithTimeout(ctx, memberMax)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	usage = map[string]*Usage{}
	for _, m := range g.Members {
		if !m.heard {
			s.Lost, s.Missing = append(s.Lost, Member{Name: m.Name, Lost: m.Lost}), append(s.Missing, m.Name)
			continue
		}
		asked.Go(func() {
			log, info, err := c.slowOf(ctx, own, &m)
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
	asked.Wait()
	slices.Sort(s.Missing)
	return logs, usage
}

func (c *Console) slowOf(ctx context.Context, own *asker, m *Member) (log []SlowCommand, info string, err error) {
	a := own
	if !m.self {
		other, err := c.askOther(ctx, m.Address)
		if err != nil {
			return nil, "", err
		}
		defer other.close()
		a = other
	}
	r, err := a.do("SLOWLOG", "GET", slowAsked)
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

// readSlow reads an entry of a slow log. ok is false for what members ask each other.
func readSlow(r client.Reply) (e SlowCommand, ok bool) {
	if len(r.List) < 6 || len(r.List[3].List) == 0 {
		return e, false
	}
	args := r.List[3].List
	e = SlowCommand{id: client.Number(r.List[0].Text), At: client.Number(r.List[1].Text), us: client.Number(r.List[2].Text), name: printable(strings.ToUpper(args[0].Text))}
	e.Took = took(time.Duration(e.us) * time.Microsecond)
	e.Client = printable(cmp.Or(r.List[5].Text, hostOf(r.List[4].Text)))
	for _, a := range args[:min(len(args), argsShown)] {
		e.Args = append(e.Args, piece(a.Text, argMax))
	}
	e.Args[0].Text = Text(strings.ToUpper(string(e.Args[0].Text)))
	e.More = len(args) - len(e.Args)
	return e, !strings.EqualFold(args[0].Text, amongMembers)
}

// rank sorts the entries, newest first, and writes the title: which client sent most of the recent ones.
func (s *Slow) rank(logs []SlowCommand, since int64) {
	slices.SortFunc(logs, func(a, b SlowCommand) int {
		return cmp.Or(cmp.Compare(b.At, a.At), strings.Compare(a.Node, b.Node), cmp.Compare(b.id, a.id))
	})
	s.Total = len(logs)
	s.Entries = logs[:min(len(logs), slowShown)]
	clients, commands := map[string]int{}, map[string]int{}
	recent := 0
	for recent < len(logs) && logs[recent].At >= since {
		clients[logs[recent].Client]++
		recent++
	}
	s.Recent = recent
	for _, e := range logs[:min(recent, dotsMax)] {
		s.Dots = append(s.Dots, SlowDot{e.At, e.us, e.Client})
	}
	s.Clients = byCount(clients)
	if recent == 0 {
		s.Title = "No command was slow in the last 15 minutes"
		if s.Threshold == "" {
			s.Title, s.Text = "Slow commands are not noted", "`slowlog-log-slower-than` is negative."
		}
		return
	}
	first := s.Clients[0]
	var longest SlowCommand
	for _, e := range logs[:recent] {
		if e.Client == first.Name {
			commands[e.name]++
			if e.us > longest.us || longest.us == 0 {
				longest = e
			}
		}
	}
	s.Title = fmt.Sprintf("%d of %d slow commands came from %s", first.Count, recent, first.Name)
	var said []string
	for _, command := range byCount(commands) {
		said = append(said, fmt.Sprintf("`%s` %d", command.Name, command.Count))
	}
	s.Text = strings.Join(said[:min(len(said), 5)], ", ") + ". The longest took " + longest.Took + ", at " + time.Unix(longest.At, 0).UTC().Format(time.TimeOnly) + "."
}

func byCount(counts map[string]int) (list []SlowClient) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		list = append(list, SlowClient{name, counts[name]})
	}
	slices.SortStableFunc(list, func(a, b SlowClient) int { return cmp.Compare(b.Count, a.Count) })
	return list
}

// addUsage reads lines such as
//
//	cmdstat_get:calls=3,usec=12,usec_per_call=4.00,rejected_calls=0,failed_calls=0
//	latency_percentiles_usec_get:p50=4.015,p99=6.015,p99.9=6.015
func addUsage(all map[string]*Usage, info string) {
	for name, value := range client.InfoFields(info) {
		command, counts := strings.CutPrefix(name, "cmdstat_")
		if !counts {
			var ok bool
			if command, ok = strings.CutPrefix(name, "latency_percentiles_usec_"); !ok {
				continue
			}
		}
		if container, _, _ := strings.Cut(command, "|"); container == amongMembers {
			continue
		}
		u := all[command]
		if u == nil {
			u = &Usage{Command: strings.ToUpper(strings.ReplaceAll(command, "|", " "))}
			all[command] = u
		}
		fields := map[string]string{}
		for part := range strings.SplitSeq(value, ",") {
			key, v, _ := strings.Cut(part, "=")
			fields[key] = v
		}
		if counts {
			u.calls += client.Number(fields["calls"])
			u.us += client.Number(fields["usec"])
			u.failed += client.Number(fields["failed_calls"]) + client.Number(fields["rejected_calls"])
			continue
		}
		u.median = max(u.median, decimal(fields["p50"]))
		u.p99 = max(u.p99, decimal(fields["p99"]))
	}
}

// decimal returns 0 for text that is no number.
func decimal(text string) float64 {
	f, _ := strconv.ParseFloat(text, 64)
	return f
}

// share fills in the table of time, with the commands that took the most first.
func (s *Slow) share(usage map[string]*Usage) {
	var total int64
	for _, name := range slices.Sorted(maps.Keys(usage)) {
		total += usage[name].us
		s.Usage = append(s.Usage, *usage[name])
	}
	slices.SortStableFunc(s.Usage, func(a, b Usage) int { return cmp.Compare(b.us, a.us) })
	s.Usage = s.Usage[:min(len(s.Usage), usageShown)]
	for i := range s.Usage {
		u := &s.Usage[i]
		u.Share = float64(u.us) / float64(max(total, 1))
		u.Calls, u.Failed = grouped(strconv.FormatInt(u.calls, 10)), grouped(strconv.FormatInt(u.failed, 10))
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
