package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// The third node announces a Raft port on which nothing listens.
func TestMemberThatGetsNoEntries(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		r := form(t, 3)
		cutOff := r.Nodes[2]
		closed := process.MustPort(r.t)
		cutOff.Kill()
		r.must(cutOff.Launch("--cluster-announce-bus-port", strconv.Itoa(closed)))
		awaitAlarms := func(stalled bool) {
			r.must(process.Until(r.Timeout, func() error {
				_, _ = r.Nodes[0].Do("INCR", "writes") // it fails during an election
				alarms, err := r.Nodes[0].Do("RAFT", "ALARM", "LIST")
				if err != nil || strings.Contains(alarms.String(), "STALLED") != stalled {
					return fmt.Errorf("the alarms are %s, %v", alarms, err)
				}
				return nil
			}))
		}
		awaitAlarms(true)
		cutOff.Kill()
		r.must(cutOff.Start())
		awaitAlarms(false)
	})
}
