package hotkeys

import (
	"encoding/json"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Limits of HOTKEYS START, as in Redis.
const (
	hotCountDefault = 10
	hotCountMax     = 64
	hotSecondsMax   = 1_000_000
)

// Session is the connection that has sent a command.
type Session interface {
	RunOnPool(work func() resp.Value) resp.Value
	Collector() *Collector
}

// Collector is a connection's state of HOTKEYS COLLECT. Only the session's loop uses it.
type Collector struct{ keys *diagnostics.HotKeys }

// IsRunning reports whether another member collects through the connection.
func (c *Collector) IsRunning() bool { return c.keys != nil }

// Release stops the collector of a connection that has ended.
func (h *Finder) Release(c *Collector) {
	if c.IsRunning() {
		h.stopCollector(c.keys)
	}
}

type sessionCommand = declare.Command[Session]

// Commands declares HOTKEYS.
func (h *Finder) Commands() []sessionCommand {
	one := func(name, syntax, summary string, arity command.Arity, f func(Session, [][]byte) resp.Value) sessionCommand {
		return declare.WithTip("request_policy:special", declare.Node(name, syntax, summary, "8.6.0", arity, declare.Operator, 0, f))
	}
	const options = "METRICS count [CPU] [NET] [COUNT k] [DURATION seconds] [SAMPLE ratio] [SLOTS count slot [slot ...]]"
	container := declare.Node("HOTKEYS", "", "Groups the subcommands that find the keys on which the group's clients spend most.",
		"8.6.0", command.AtLeast(2), 0, 0, nil,
		one("START", options, "Begins to add up time and bytes by key.", command.AtLeast(2), h.hotStart),
		one("STOP", "", "Ends the search, and keeps its results.", command.Exactly(2), h.hotStop),
		declare.WithTip("response_policy:special", declare.WithTip("nondeterministic_output", one("GET", "", "Returns the results so far.",
			command.Exactly(2), h.hotGet))),
		one("RESET", "", "Drops the results.", command.Exactly(2), h.hotReset),
		declare.Added(keyspace.SemanticsOfGroupCommands, declare.Node("COLLECT", options,
			"Measures this node's clients for another member.",
			"redoubt", command.AtLeast(2), declare.Operator|command.NoMulti, 0, h.hotCollect)),
		declare.Help[Session]("8.6.0", 0),
	)
	return []sessionCommand{declare.Added(keyspace.SemanticsOfWork, container)}
}

func (h *Finder) hotStart(s Session, args [][]byte) resp.Value {
	o, err := parseOptions(args[2:], h.Conf.Bool("cluster-enabled"))
	if err != nil {
		return command.ErrorReply(err)
	}
	request := []string{"HOTKEYS", "COLLECT"}
	for _, arg := range args[2:] {
		request = append(request, string(arg))
	}
	return h.runOnPool(s, func() resp.Value {
		if h.search.isRunning() {
			return resp.Error("ERR hotkey tracking session already in progress")
		}
		h.search = h.startSearch(o, request)
		return resp.OK()
	})
}

func (h *Finder) hotStop(s Session, _ [][]byte) resp.Value {
	return h.runOnPool(s, func() resp.Value {
		if !h.search.isRunning() {
			return resp.Null()
		}
		h.search.stop()
		return resp.OK()
	})
}

func (h *Finder) hotGet(s Session, _ [][]byte) resp.Value {
	return h.runOnPool(s, func() resp.Value {
		if h.search == nil {
			return resp.Null()
		}
		return h.search.results()
	})
}

func (h *Finder) hotReset(s Session, _ [][]byte) resp.Value {
	return h.runOnPool(s, func() resp.Value {
		if h.search.isRunning() {
			return resp.Error("ERR hotkey tracking session in progress, stop tracking first")
		}
		h.search = nil
		return resp.OK()
	})
}

// runOnPool runs a subcommand on the pool, because it may wait for other members.
func (h *Finder) runOnPool(s Session, run func() resp.Value) resp.Value {
	return s.RunOnPool(func() resp.Value {
		h.searchMu.Lock()
		defer h.searchMu.Unlock()
		return run()
	})
}

// hotCollect returns this node's costs since the first call on this connection.
func (h *Finder) hotCollect(s Session, args [][]byte) resp.Value {
	c := s.Collector()
	if !c.IsRunning() {
		o, err := parseOptions(args[2:], true)
		if err != nil {
			return command.ErrorReply(err)
		}
		c.keys = h.startCollector(o)
	}
	encoded, err := json.Marshal(c.keys.Costs())
	if err != nil {
		return command.ErrorReply(err)
	}
	return resp.Bulk(encoded)
}

// options are the options of HOTKEYS START.
type options struct {
	diagnostics.HotKeysOptions
	durationSeconds int64 // 0: until HOTKEYS STOP
}

func parseOptions(args [][]byte, cluster bool) (options, error) {
	o := options{HotKeysOptions: diagnostics.HotKeysOptions{TopKeyCount: hotCountDefault, SampleOneIn: 1}}
	err := o.parse(args, cluster)
	return o, err
}

func (o *options) parse(args [][]byte, cluster bool) error {
	args, err := o.parseMetrics(args)
	for err == nil && len(args) >= 2 {
		option, value := args[0], args[1]
		var n int64
		switch args = args[2:]; {
		case argv.Is(option, "COUNT"):
			n, err = parseInRange(value, 1, hotCountMax, "ERR COUNT must be between 1 and 64")
			o.TopKeyCount = int(n)
		case argv.Is(option, "DURATION"):
			o.durationSeconds, err = parseInRange(value, 1, hotSecondsMax, "ERR DURATION must be between 1 and 1000000")
		case argv.Is(option, "SAMPLE"):
			o.SampleOneIn, err = parseInRange(value, 1, math.MaxInt32, "ERR SAMPLE ratio must be positive")
		case !argv.Is(option, "SLOTS"):
			err = command.Error(argv.ErrSyntax.Text())
		case !cluster:
			err = command.Error("ERR SLOTS parameter cannot be used in non-cluster mode")
		default:
			args, err = o.parseSlots(value, args)
		}
	}
	if err == nil && len(args) > 0 {
		return command.Error(argv.ErrSyntax.Text())
	}
	return err
}

func (o *options) parseMetrics(args [][]byte) (rest [][]byte, err error) {
	if len(args) < 2 || !argv.Is(args[0], "METRICS") {
		return nil, command.Error("ERR METRICS parameter is required")
	}
	n, err := parseInRange(args[1], 1, int64(diagnostics.Metrics), "ERR METRICS count must be > 0 and <= 2")
	if err != nil {
		return nil, err
	}
	if args = args[2:]; len(args) < int(n) {
		return nil, command.Error("ERR METRICS count does not match number of metric types provided")
	}
	for _, word := range args[:n] {
		for m, name := range [...]string{diagnostics.Time: "CPU", diagnostics.Net: "NET"} {
			if argv.Is(word, name) && o.TrackedMetrics[m] {
				return nil, command.Error("ERR METRICS " + name + " defined more than once!")
			}
			o.TrackedMetrics[m] = o.TrackedMetrics[m] || argv.Is(word, name)
		}
	}
	if !slices.Contains(o.TrackedMetrics[:], true) {
		return nil, command.Error("ERR METRICS no valid metrics passed. Supported: CPU|NET")
	}
	return args[n:], nil
}

func (o *options) parseSlots(count []byte, args [][]byte) (rest [][]byte, err error) {
	n, err := parseInRange(count, 1, slot.Count, "ERR SLOTS count must be between 1 and 16384")
	if err != nil {
		return nil, err
	}
	if len(args) < int(n) {
		return nil, command.Error("ERR not enough slot numbers provided")
	}
	for _, word := range args[:n] {
		number, err := parseInRange(word, 0, slot.Count-1, "ERR Invalid or out of range slot")
		if err != nil {
			return nil, err
		}
		at, found := slices.BinarySearch(o.Slots, int(number))
		if found {
			return nil, command.Error("ERR duplicate slot number")
		}
		o.Slots = slices.Insert(o.Slots, at, int(number))
	}
	return args[n:], nil
}

// parseInRange parses a number from lo to hi. It returns invalid for any other text.
func parseInRange(text []byte, lo, hi int64, invalid command.Error) (int64, error) {
	n, ok := keyspace.ParseInt(text)
	if !ok || n < lo || n > hi {
		return 0, invalid
	}
	return n, nil
}
