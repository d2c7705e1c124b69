package diagnose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	doctorCommandsMax = 3    // slow commands in a report
	doctorEntriesMax  = 1000 // newest entries of the slow log that it is based on

	// The slow log may have a lower threshold, but quicker commands are not worth a finding.
	doctorCommandMin = 5 * time.Millisecond
)

// latencyDoctor runs LATENCY DOCTOR. It runs on the pool, since it takes the store's lock, and it
// needs no quorum.
func (env *Env) latencyDoctor(s Session, _ [][]byte) resp.Value {
	return s.RunOnPool(func() resp.Value {
		symptoms := diagnostics.LatencyMeasurements{Group: env.GroupLatency(), Admission: env.Admission()}
		symptoms.StageDurations, symptoms.Period = env.Stats.StageLatencies.Recent(env.Uptime())
		symptoms.SlowCommands = env.slowestCommands(s, time.Now().Add(-symptoms.Period))
		return resp.Verbatim(symptoms.Report() + "\n" + env.Stats.LatencyEvents.Report())
	})
}

// slowestCommands summarizes the slow log since a time. It ignores session commands, most of which
// are slow only because they wait for something.
func (env *Env) slowestCommands(s Session, since time.Time) (list []diagnostics.SlowCommand) {
	entries := slices.DeleteFunc(env.Stats.SlowLog.Newest(doctorEntriesMax), func(c diagnostics.LoggedCommand) bool {
		return c.CommandName == "" || c.At.Before(since) || c.MicrosOrBytes < doctorCommandMin.Microseconds()
	})
	slices.SortStableFunc(entries, func(a, b diagnostics.LoggedCommand) int { return cmp.Compare(b.MicrosOrBytes, a.MicrosOrBytes) })
	for _, logged := range entries {
		c := diagnostics.SlowCommand{
			Name: strings.ToUpper(logged.CommandName), Longest: time.Duration(logged.MicrosOrBytes) * time.Microsecond,
		}
		rights := s.Rights()
		if logged.FirstKey != nil && (rights == nil || rights.Knows(logged.FirstKey)) {
			c.Key = strconv.Quote(string(logged.FirstKey))
		}
		i := slices.IndexFunc(list, func(other diagnostics.SlowCommand) bool { return other.Name == c.Name && other.Key == c.Key })
		if i < 0 && len(list) < doctorCommandsMax {
			if c.Key != "" {
				c.KeyBytes = env.KeyBytes(logged.DB, logged.FirstKey)
			}
			i, list = len(list), append(list, c)
		}
		if i >= 0 {
			list[i].Count++
		}
	}
	return list
}
