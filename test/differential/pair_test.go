package differential

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	startMax = time.Minute
	replyMax = 3 * time.Minute // for a pipeline; generous, because the machine may be running a benchmark
)

// redisCommand keeps nothing on disk, so that it is quick.
func redisCommand() string { return *against + " --port {port} --dir {dir} --save '' --appendonly no" }

// directives make collections change their encoding long before they are large. Scripts change
// them.
var directives = []string{"hash-max-listpack-entries", "16", "hash-max-listpack-value", "48", "set-max-intset-entries", "16",
	"zset-max-listpack-entries", "16", "zset-max-listpack-value", "48", "list-max-listpack-size", "16", "list-compress-depth", "0",
	"hll-sparse-max-bytes", "3000", "maxmemory-policy", "noeviction", "slowlog-max-len", "128"}

// endpoint is one of the two servers and a connection to it.
type endpoint struct {
	name    string
	command string
	like70  bool // keeps no set in a listpack, and writes scores with 17 digits
	port    int
	dir     string
	srv     *process.Server
	conn    *wire.Conn // the one that the script runs on
	control *wire.Conn // the one that looks at the state

	proto      int
	clients    []*wire.Conn // those that wait
	events     *wire.Conn   // receives notifications; nil if they are not compared
	subscriber *wire.Conn   // the one that channels are subscribed on
}

// setting is how an epoch is run.
type setting struct {
	proto         int
	compareEvents bool // notifications are compared
}

// pair holds both servers: Redis first, and ours second.
type pair struct {
	endpoints [2]*endpoint
	peer      peer
	pipeline  int
	families  string       // the selected families, separated by commas; empty means those that the peer supports
	known     []difference // those that can occur with the selected families
	diverged  bool         // in this step a client was served here but not by Redis, so the events differ too
}

// newPair starts both servers.
func newPair(t *testing.T, server string, pipeline int) *pair {
	t.Helper()
	t.Setenv("LC_ALL", "C") // SORT ALPHA compares by it
	command, err := process.Resolve(server, t.TempDir())
	if server == "redis" {
		command, err = redisCommand(), nil
	}
	if err != nil {
		t.Fatal(err)
	}
	p := &pair{pipeline: pipeline}
	for i, name := range []string{"redis", "here"} {
		s := &endpoint{name: name, command: []string{redisCommand(), command}[i], dir: t.TempDir()}
		p.endpoints[i] = s
		if s.port, err = process.FreePort(); err == nil {
			err = s.start()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.srv.Kill() })
	}
	p.peer = peerOf(t, p.endpoints[0])
	p.endpoints[1].like70 = p.peer == redis70 && server != "redis"
	if err := p.endpoints[1].configure(); err != nil {
		t.Fatal(err)
	}
	return p
}

func (s *endpoint) start() (err error) {
	if s.srv, err = process.Start(s.command, s.port, s.dir, startMax); err != nil {
		return err
	}
	if s.control, err = wire.Dial(s.srv.Addr, startMax); err != nil {
		return err
	}
	s.events = nil
	return s.configure()
}

// configure sets what scripts may have changed.
func (s *endpoint) configure() error {
	s.control.Deadline(time.Now().Add(replyMax))
	request := append([]string{"CONFIG", "SET"}, directives...)
	if s.like70 {
		request = append(request, "set-max-listpack-entries", "0", "announce-redis-version", "7.0.15")
	}
	if _, err := s.control.Do(request...); err != nil {
		return fmt.Errorf("%s: CONFIG SET: %w", s.name, err)
	}
	return nil
}

// reset gives the side an empty keyspace and a new connection; a server that has died is started
// again.
func (s *endpoint) reset(how setting) error {
	select {
	case <-s.srv.Done():
		if err := s.start(); err != nil {
			return err
		}
	default:
	}
	if s.conn != nil {
		s.conn.Close()
	}
	if s.subscriber != nil {
		s.subscriber.Close()
		s.subscriber = nil
	}
	s.closeClients()
	if err := s.configure(); err != nil {
		return err
	}
	if err := s.listen(how.compareEvents); err != nil {
		return err
	}
	s.proto = how.proto
	var err error
	if s.conn, err = wire.Dial(s.srv.Addr, startMax); err != nil {
		return err
	}
	s.conn.Append("HELLO", strconv.Itoa(how.proto))
	s.conn.Append("FLUSHALL")
	s.conn.Deadline(time.Now().Add(replyMax))
	if err := s.conn.Flush(); err != nil {
		return err
	}
	for range 2 {
		r, err := s.conn.Read()
		if err = errors.Join(err, r.Err()); err != nil {
			return err
		}
	}
	return nil
}

// do sends one command and returns its reply; its error is the connection's.
func (s *endpoint) do(args []string) (wire.Reply, error) {
	s.conn.Deadline(time.Now().Add(replyMax))
	s.conn.Append(args...)
	if err := s.conn.Flush(); err != nil {
		return wire.Reply{}, s.lost(err)
	}
	r, err := s.conn.Read()
	return r, s.lost(err)
}

// lost names the side whose connection was lost.
func (s *endpoint) lost(err error) error {
	if err == nil {
		return nil
	}
	return &lostError{endpoint: s.name, err: err}
}

// lostError is a connection that ended or a reply that did not come in time.
type lostError struct {
	endpoint string
	err      error
}

func (e *lostError) Error() string { return e.endpoint + " does not answer: " + e.err.Error() }

func (e *lostError) Unwrap() error { return e.err }

// both sends the commands to both servers, which work at the same time, and returns the replies of
// each. On an error these are those that came before it.
func (p *pair) both(commands ...[]string) (replies [2][]wire.Reply, err error) {
	return p.through(func(s *endpoint) *wire.Conn { return s.conn }, commands)
}

// inspect is like both, but uses the control connections.
func (p *pair) inspect(commands ...[]string) (replies [2][]wire.Reply, err error) {
	return p.through(func(s *endpoint) *wire.Conn { return s.control }, commands)
}

func (p *pair) through(of func(*endpoint) *wire.Conn, commands [][]string) (replies [2][]wire.Reply, err error) {
	for _, s := range p.endpoints {
		c := of(s)
		c.Deadline(time.Now().Add(replyMax))
		for _, args := range commands {
			c.Append(args...)
		}
		if err := c.Flush(); err != nil {
			return replies, s.lost(err)
		}
	}
	for i, s := range p.endpoints {
		for range commands {
			r, err := of(s).Read()
			if err != nil {
				return replies, s.lost(err)
			}
			replies[i] = append(replies[i], r)
		}
	}
	return replies, nil
}
