package restarts

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestThawedMemberDropsOldWrite leaves a SET in the socket of a frozen member. HAProxy disconnects
// the client, which writes a newer value at another member.
func TestThawedMemberDropsOldWrite(t *testing.T) {
	t.Parallel()
	d := &deployment{t: t, isCache: true, machines: loopbackMachines(t)}
	d.startServers()
	address := d.startHAProxy()
	do := func(args ...string) (c *wire.Conn, reply wire.Reply) {
		process.Await(t, args[0]+" succeeds", func() bool {
			var err error
			c = wire.MustDial(t, address)
			reply, err = c.Do(args...)
			return err == nil
		})
		return c, reply
	}
	for _, policy := range []string{"allkeys-lru", "noeviction"} {
		do("CONFIG", "SET", "maxmemory-policy", policy)
		c, info := do("CLIENT", "INFO")
		isServing := func(m *machine) bool { return strings.Contains(info.Text, "laddr="+m.address(m.port)+" ") }
		m := d.machines[slices.IndexFunc(d.machines, isServing)]
		process.Await(t, "the member has the policy", func() bool {
			return slices.Contains(m.ask(m.port, "CONFIG GET maxmemory-policy").Texts(), policy)
		})
		check(t, m.ask(m.port, "CONFIG RESETSTAT").Err())
		m.signal(t, syscall.SIGSTOP)
		pass(100 * time.Millisecond) // a signal takes time to stop all threads
		_, _ = c.Do("SET", policy, "old")
		do("SET", policy, "new")
		pass(250 * time.Millisecond) // drop-abandoned-after
		m.signal(t, syscall.SIGCONT)
		process.Await(t, "the member has dealt with the write", func() bool {
			value := m.ask(m.port, "GET "+policy).Text
			if value == "old" || policy == "noeviction" && value == "" {
				t.Fatalf("with %s, the new value has become %q", policy, value)
			}
			return strings.Contains(m.ask(m.port, "INFO stats").Text, "abandoned_pipelines:1")
		})
	}
}
