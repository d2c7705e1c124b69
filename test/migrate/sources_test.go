package migrate

import (
	"errors"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var binary = flag.String("binary", "", "the server; built if it is not given")

func newRig(t *testing.T) *cluster.Rig {
	t.Helper()
	rig := cluster.MustRig(t, *binary)
	rig.Timeout = waitMax
	return rig
}

// source is a redis-server that a test has started.
type source struct {
	*process.Server
	login []string // what a client says first
}

func startSource(t *testing.T, args ...string) *source {
	t.Helper()
	need.Program(t, "redis-server")
	s := process.MustServe(t, "redis-server --port {port} --dir {dir} --save '' --repl-diskless-sync-delay 0", args...)
	return &source{Server: s}
}

// do runs a command on a connection of its own.
func (s *source) do(args ...string) (wire.Reply, error) {
	c, err := wire.Dial(s.Addr, replyMax)
	if err != nil {
		return wire.Reply{}, err
	}
	defer c.Close()
	if s.login != nil {
		if r, err := c.Do(s.login...); errors.Join(err, r.Err()) != nil {
			return r, errors.Join(err, r.Err())
		}
	}
	r, err := c.Do(args...)
	return r, errors.Join(err, r.Err())
}

func (s *source) must(t *testing.T, args ...string) {
	t.Helper()
	if _, err := s.do(args...); err != nil {
		t.Fatalf("%v: %v", args, err)
	}
}

// has waits until a node has a string.
func has(t *testing.T, n *cluster.Node, key, value string) {
	t.Helper()
	must(t, process.Until(waitMax, func() error {
		r, err := n.Do("GET", key)
		if err == nil && r.Text != value {
			err = fmt.Errorf("GET %s = %s, want %q", key, r, value)
		}
		return err
	}))
}

// TestSources has a group replicate from a redis-server that requires a password, a user, or
// certificates. The group must report what is wrong as long as it lacks them.
func TestSources(t *testing.T) {
	need.Program(t, "redis-server")
	ca := certs.NewAuthority(t)
	id := ca.Issue(t, "127.0.0.1")
	tls := []string{"--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-ca-cert-file", ca.File}
	securePort := process.MustPort(t)
	for _, c := range []struct {
		name      string
		source    []string
		login     []string
		port      int      // for replicas, unless it is that for clients
		wantError string   // the error that INFO shows at first
		fix       []string // CONFIG SET of the group
	}{
		{name: "password", source: []string{"--requirepass", "secret word"}, login: []string{"AUTH", "secret word"}, wantError: "NOAUTH",
			fix: []string{"masterauth", "secret word"}},
		{name: "user", source: []string{"--user", "default", "off", "--user", "all", "on", ">p", "~*", "&*", "+@all", "--user", "repl",
			"on", ">secret", "+ping", "+psync", "+replconf"},
			login: []string{"AUTH", "all", "p"}, wantError: "NOAUTH", fix: []string{"masterauth", "secret", "masteruser", "repl"}},
		{name: "tls", source: append([]string{"--tls-port", strconv.Itoa(securePort)}, tls...), port: securePort,
			fix: append([]string{"tls-replication", "yes"}, options(tls)...)},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := startSource(t, c.source...)
			s.login = c.login
			s.must(t, "SET", "before", "1")
			rig := newRig(t)
			must(t, rig.Form(1))
			n := rig.Nodes[0]
			port := s.Port
			if c.port != 0 {
				port = c.port
			}
			_, err := n.Do("REPLICAOF", "127.0.0.1", strconv.Itoa(port))
			must(t, err)
			must(t, process.Until(waitMax, func() error {
				r, err := n.Do("INFO", "replication")
				if err == nil && (!strings.Contains(r.Text, "master_link_status:down") || !strings.Contains(r.Text, c.wantError)) {
					err = fmt.Errorf("INFO replication does not say %q: %s", c.wantError, r.Text)
				}
				return err
			}))
			_, err = n.Do(append([]string{"CONFIG", "SET"}, c.fix...)...)
			must(t, err)
			has(t, n, "before", "1")
			s.must(t, "SET", "behind", "2")
			has(t, n, "behind", "2")
		})
	}
}

// options turns arguments of a command line into those of CONFIG SET.
func options(args []string) (list []string) {
	for _, a := range args {
		list = append(list, strings.TrimPrefix(a, "--"))
	}
	return list
}

// TestFailoverOfSource checks that when a replica of the source replaces it, the group continues
// from there without a new copy.
func TestFailoverOfSource(t *testing.T) {
	first, second := startSource(t), startSource(t)
	first.must(t, "SET", "n", "1")
	second.must(t, "REPLICAOF", "127.0.0.1", strconv.Itoa(first.Port))
	rig := newRig(t)
	must(t, rig.Form(1))
	n := rig.Nodes[0]
	_, err := n.Do("REPLICAOF", "127.0.0.1", strconv.Itoa(first.Port))
	must(t, err)
	has(t, n, "n", "1")
	must(t, process.Until(waitMax, func() error {
		if r, err := second.do("GET", "n"); err != nil || r.Text != "1" {
			return fmt.Errorf("the other replica has %s, %w", r, err)
		}
		return nil
	}))
	first.must(t, "INCR", "n")
	has(t, n, "n", "2")
	must(t, process.Until(waitMax, func() error {
		if r, err := second.do("GET", "n"); err != nil || r.Text != "2" {
			return fmt.Errorf("the other replica has %s, %w", r, err)
		}
		return nil
	}))
	first.Kill()
	second.must(t, "REPLICAOF", "NO", "ONE")
	_, err = n.Do("REPLICAOF", "127.0.0.1", strconv.Itoa(second.Port))
	must(t, err)
	second.must(t, "INCR", "n")
	has(t, n, "n", "3")
	r, err := second.do("INFO", "stats")
	must(t, err)
	if !strings.Contains(r.Text, "sync_full:0") || !strings.Contains(r.Text, "sync_partial_ok:1") {
		t.Errorf("the group took a new copy: %s", r.Text)
	}
}
