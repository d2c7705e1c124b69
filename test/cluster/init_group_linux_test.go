package cluster

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// initGroup is a cache of redoubt init on loopback addresses, with all ports open. Only the numbers
// of the ports differ from its files.
type initGroup struct {
	t             *testing.T
	dir, redisCLI string
	ports         map[string]string // by directive
	voters        []string
	servers       map[string]*process.Server // by host
}

const initLocal = "127.0.9.5"

// newInitGroup only writes the files.
func newInitGroup(t *testing.T, voters ...string) *initGroup {
	g := &initGroup{t: t, dir: t.TempDir(), redisCLI: need.Program(t, "redis-cli"), ports: map[string]string{},
		voters: voters, servers: map[string]*process.Server{}}
	for _, name := range []string{"tls-port", "raft-port", "metrics-port", "etcd-port", "sentinel-port"} {
		g.ports[name] = strconv.Itoa(process.MustPort(t))
	}
	g.runInit(append([]string{"--here", "--cache", "64mb"}, g.voters...)...)
	return g
}

// formInitGroup starts three voters and a local member.
func formInitGroup(t *testing.T) *initGroup {
	g := newInitGroup(t, "127.0.9.1", "127.0.9.2", "127.0.9.3")
	g.runInit("--local", initLocal)
	for _, host := range append(slices.Clone(g.voters), initLocal) {
		g.launch(host, filepath.Join(g.dir, host))
	}
	g.awaitMembers(3, 1)
	g.await(initLocal, "OK", "SET", "k", "v")
	return g
}

func (g *initGroup) runInit(args ...string) {
	g.t.Helper()
	if out, err := exec.Command(program, append([]string{"init", "--out", g.dir}, args...)...).CombinedOutput(); err != nil {
		g.t.Fatalf("redoubt init %q: %v\n%s", args, err, out)
	}
}

func (g *initGroup) read(names ...string) string {
	g.t.Helper()
	text, err := os.ReadFile(filepath.Join(names...))
	if err != nil {
		g.t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

func (g *initGroup) address(host, port string) string { return net.JoinHostPort(host, g.ports[port]) }

// launch starts the program on a host's folder, or on a copy of it.
func (g *initGroup) launch(host, folder string, more ...string) *process.Server {
	g.t.Helper()
	var contacts []string
	for _, voter := range g.voters {
		contacts = append(contacts, g.address(voter, "tls-port"))
	}
	directive := "--initial-cluster"
	if !slices.Contains(g.voters, host) {
		directive = "--join"
	}
	args := []string{filepath.Join(folder, "redoubt.conf"), directive, strings.Join(contacts, ","), "--ballast-size", "0",
		"--etcd-tls", "yes", "--shutdown-delay", "0", "--tls-auto-reload-interval", "1"}
	files := map[string]string{"dir": "data", "tls-cert-file": "node.crt", "tls-key-file": "node.key", "tls-ca-cert-file": "ca.crt"}
	if host != initLocal {
		files["aclfile"] = "users.acl"
	}
	for name, file := range files {
		args = append(args, "--"+name, filepath.Join(folder, file))
	}
	for name, port := range g.ports {
		args = append(args, "--"+name, port)
	}
	s, err := process.Launch(program, 0, folder, append(args, more...)...)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() {
		if s.Kill(); g.t.Failed() {
			g.t.Logf("%s:\n%s", host, s.Tail())
		}
	})
	g.servers[host] = s
	return s
}

// cli returns what redis-cli prints.
func (g *initGroup) cli(host, port string, args ...string) string {
	ctx, cancel := context.WithTimeout(g.t.Context(), 15*time.Second)
	defer cancel()
	common := []string{"-h", host, "-p", g.ports[port], "--tls", "--cacert", filepath.Join(g.dir, "ca.crt"), "--no-auth-warning"}
	out, _ := exec.CommandContext(ctx, g.redisCLI, append(common, args...)...).CombinedOutput()
	return strings.TrimSpace(string(out))
}

// ask runs a command as the operator.
func (g *initGroup) ask(host string, args ...string) string {
	return g.cli(host, "tls-port", append([]string{"-a", g.read(g.dir, "password")}, args...)...)
}

// await repeats a command until its reply begins with want.
func (g *initGroup) await(host, want string, args ...string) {
	g.t.Helper()
	process.Eventually(g.t, func() error {
		if got := g.ask(host, args...); !strings.HasPrefix(got, want) {
			return fmt.Errorf("%s: %q = %q, want %q", host, args, got, want)
		}
		return nil
	})
}

func (g *initGroup) awaitMembers(voters, locals int) {
	g.t.Helper()
	for _, host := range g.voters {
		process.Eventually(g.t, func() error {
			got := g.ask(host, "RAFT", "MEMBERS")
			if strings.Count(got, "\nvoter\n") != voters || strings.Count(got, "\nlocal\n") != locals ||
				strings.Contains(got, "heard-ms\n-1") {
				return fmt.Errorf("%s has the members\n%s", host, got)
			}
			return nil
		})
		g.await(host, "OK", "SET", "k", "v")
	}
}

// copyFolder returns a copy of a host's files.
func (g *initGroup) copyFolder(from string) string {
	g.t.Helper()
	to := g.t.TempDir()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		g.t.Fatal(err)
	}
	return to
}
