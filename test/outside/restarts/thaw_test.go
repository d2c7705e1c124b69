package restarts

import (
	"net"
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

// TestCutOffMemberDropsOldWrite lets a follower read a write, and then lose all packets. So it does
// not learn that the client has reset the connection. It returns before it misses its leader.
func TestCutOffMemberDropsOldWrite(t *testing.T) {
	t.Parallel()
	d := &deployment{t: t, options: "--no-leader-timeout 0 --write-timeout 60000 --election-timeout 5000", machines: separateMachines(t)}
	d.startServers()
	leader := d.awaitLeader(nil)
	m := d.machines[(slices.Index(d.machines, leader)+1)%len(d.machines)]
	socket, err := net.Dial("tcp", m.address(m.port))
	check(t, err)
	gone, staying := wire.New(socket), wire.MustDial(t, m.address(m.port))
	gone.MustDo(t, "PING")
	staying.MustDo(t, "PING")

	m.changeBlackholes(t, "add", d.machines)
	gone.Append("SET", "k", "old")
	check(t, gone.Flush())
	staying.Append("INCR", "n")
	check(t, staying.Flush())
	pass(100 * time.Millisecond) // for the acknowledgements
	m.nft(t, "table ip off { chain i { type filter hook input priority 0; policy drop; }; }")
	check(t, socket.(*net.TCPConn).SetLinger(0))
	socket.Close()
	check(t, leader.ask(leader.port, "SET k new").Err())
	pass(time.Second)
	m.nft(t, "delete table ip off")
	m.changeBlackholes(t, "del", d.machines)

	staying.Deadline(time.Now().Add(time.Minute))
	if reply, err := staying.Read(); err != nil || reply.Int != 1 {
		t.Errorf("the client that has stayed gets %v, %v", reply, err)
	}
	if got := m.ask(m.port, "GET k").Text; got != "new" {
		t.Errorf("the new value has become %q", got)
	}
}
