package diagnose

import (
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/resp"
)

// Latency declares LATENCY.
func (env *Env) Latency() []sessionCommand {
	const flags = declare.Operator | declare.Anytime
	one := func(policy, name, syntax, summary, since string, arity command.Arity, f run) sessionCommand {
		c := declare.Node(name, syntax, summary, since, arity, flags, 0, f)
		if policy == "response_policy:special" {
			c = declare.WithTip("nondeterministic_output", c)
		}
		return declare.WithTip(policy, declare.WithTip("request_policy:all_nodes", c))
	}
	const special, succeed = "response_policy:special", "response_policy:all_succeeded"
	return []sessionCommand{declare.Node("LATENCY", "", "Groups the subcommands that show where this node spends time.", "2.8.13",
		command.AtLeast(2), 0,
		0, nil,
		one(special, "DOCTOR", "", "Explains in words what has recently slowed this node down.", "2.8.13", command.Exactly(2),
			env.latencyDoctor),
		one(special, "GRAPH", "event", "Draws the recorded delays of one event as text.", "2.8.13", command.Exactly(3),
			env.latencyGraph),
		declare.Help[Session]("2.8.13", 0),
		declare.WithComplexity("O(M) for M reported commands.",
			one(special, "HISTOGRAM", "[command [command ...]]",
				"Counts the calls of each command by duration, in cumulative buckets.", "7.0.0", command.AtLeast(2),
				env.latencyHistogram)),
		one(special, "HISTORY", "event", "Lists when an event was slow, and how many milliseconds it took.", "2.8.13", command.Exactly(3),
			env.latencyHistory),
		one(special, "LATEST", "", "Shows the newest and the longest delay of each event.", "2.8.13", command.Exactly(2),
			env.latencyLatest),
		one(succeed, "RESET", "[event [event ...]]", "Forgets the delays of the named events, or of all.", "2.8.13", command.AtLeast(2),
			env.latencyReset),
	)}
}

func (env *Env) latencyReset(_ Session, args [][]byte) resp.Value {
	var names []string
	for _, arg := range args[2:] {
		names = append(names, string(arg))
	}
	if names == nil {
		env.Stats.StageLatencies.ResetRecent(env.Uptime())
	}
	return resp.Int(int64(env.Stats.LatencyEvents.Reset(names)))
}

func (env *Env) latencyHistory(_ Session, args [][]byte) resp.Value {
	ev, _ := env.Stats.LatencyEvents.Event(string(args[2]))
	list := make([]resp.Value, len(ev.Samples))
	for i, sample := range ev.Samples {
		list[i] = resp.Array(resp.Int(sample.UnixSeconds), resp.Int(sample.Millis))
	}
	return resp.Array(list...)
}

func (env *Env) latencyLatest(_ Session, _ [][]byte) resp.Value {
	var list []resp.Value
	for _, name := range env.Stats.LatencyEvents.Events() {
		ev, ok := env.Stats.LatencyEvents.Event(name)
		if !ok {
			continue
		}
		last := ev.Samples[len(ev.Samples)-1]
		list = append(list, resp.Array(resp.BulkString(name), resp.Int(last.UnixSeconds), resp.Int(last.Millis), resp.Int(ev.MaxMillis)))
	}
	return resp.Array(list...)
}

func (env *Env) latencyGraph(_ Session, args [][]byte) resp.Value {
	name := string(args[2])
	ev, ok := env.Stats.LatencyEvents.Event(name)
	if !ok {
		return resp.Error("ERR No samples available for event '" + argv.Clip(args[2], 128) + "'")
	}
	return resp.Verbatim(ev.Graph(name))
}

// latencyHistogram shows the histograms of the named commands, or of all. The name of a container
// command, such as CONFIG, also selects its subcommands.
func (env *Env) latencyHistogram(_ Session, args [][]byte) resp.Value {
	var pairs []resp.Value
	show := func(e *diagnostics.CommandStats) {
		d, ok := e.Latency.Read()
		if !ok {
			return
		}
		var buckets []resp.Value
		d.Cumulative(func(micros int64, runs uint64) { buckets = append(buckets, resp.Int(micros), resp.Int(int64(runs))) })
		pairs = append(pairs, resp.BulkString(e.Name),
			resp.Map(resp.BulkString("calls"), resp.Int(int64(d.RunCount)), resp.BulkString("histogram_usec"), resp.Map(buckets...)))
	}
	if len(args) == 2 {
		for _, e := range env.Stats.ByCommand {
			show(e)
		}
	}
	for _, arg := range args[2:] {
		for _, e := range env.StatsOf(string(arg)) {
			show(e)
		}
	}
	return resp.Map(pairs...)
}
