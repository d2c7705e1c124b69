package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// This file starts servers, and reads what they consume.

const (
	waitMax = 2 * time.Minute // for a reply or a condition, so that a stuck server ends its table

	// A server is given as a program and its arguments. The rig adds the port and the directory.
	redoubt         = "redoubt"
	redisWithoutLog = "redis-server --save ''"
	redisWithFsync  = redisWithoutLog + " --appendonly yes --appendfsync always"
)

// group is a single server, or the members of a group with the leader first.
type group []*process.Server

func (b *bench) tempDir() string {
	dir := must(os.MkdirTemp(b.dir, ""))
	b.onCleanUp(func() { os.RemoveAll(dir) })
	return dir
}

// newRig returns a rig without nodes.
func (b *bench) newRig(command string) *cluster.Rig {
	program, args, _ := strings.Cut(command, " ")
	if program == redoubt {
		program = b.program
	}
	if strings.Contains(program, "/") {
		program = must(filepath.Abs(program)) // a server runs in its data directory
	}
	rig := must(cluster.NewRig(b.tempDir(), program+" "+args, "--bind", "127.0.0.1"))
	b.onCleanUp(rig.Close)
	return rig
}

// startNode starts a single server, which may be Redis.
func (b *bench) startNode(command string) *cluster.Node {
	node := must(b.newRig(command).Add())
	check(node.Start())
	return node
}

func (b *bench) start(command string, nodes int) group {
	if nodes == 1 {
		return group{b.startNode(command).Srv}
	}
	rig := b.newRig(command)
	check(rig.Form(nodes))
	return b.members(rig)
}

// startWithReplicas starts a Redis or Valkey with two replicas.
func (b *bench) startWithReplicas(command string) group {
	servers := b.start(command+" --repl-diskless-sync-delay 0", 1)
	for range 2 {
		servers = append(servers, b.startNode(fmt.Sprint(command, " --replicaof 127.0.0.1 ", servers[0].Port)).Srv)
	}
	return b.awaitReplicas(servers)
}

func (b *bench) awaitReplicas(servers group) group {
	c := b.dial(servers[0].Addr)
	c.do("CONFIG", "SET", "client-output-buffer-limit", "replica 0 0 0") // a slow replica must not skip writes
	await("both replicas", func() bool { return strings.Count(c.do("INFO", "replication").Text, "state=online") == 2 })
	return servers
}

// members returns the nodes of a formed group. If they use read leases, it waits for those, which
// are granted a moment after the last change of the membership.
func (b *bench) members(rig *cluster.Rig) group {
	leader := must(rig.Leader())
	g := group{leader.Srv}
	for _, node := range rig.Nodes {
		if strings.Contains(rig.Binary, leases) {
			b.dial(node.Addr()).awaitInfo("read_lease", 1)
		}
		if node != leader {
			g = append(g, node.Srv)
		}
	}
	return g
}

// cpu returns the CPU time so far, without that of child processes. Unlike /proc, the CPU clock of
// a process is both exact and includes threads that have exited, as those of Redis' VSIM.
func (g group) cpu() (sum time.Duration) {
	for _, srv := range g {
		var now unix.Timespec
		check(unix.ClockGettime(int32(^srv.Pid<<3|2), &now)) // what clock_getcpuclockid returns on Linux
		sum += time.Duration(now.Nano())
	}
	return sum
}

// childrenCPU returns the CPU time of the child processes that have exited.
func (g group) childrenCPU() (sum time.Duration) {
	const tick = 10 * time.Millisecond // USER_HZ is 100
	for _, srv := range g {
		text := string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", srv.Pid))))
		fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
		for _, ticks := range fields[13:15] { // cutime and cstime
			sum += time.Duration(must(strconv.Atoi(ticks))) * tick
		}
	}
	return sum
}

func (g group) residentBytes() int64 { return g.sumProc("status", "VmRSS:") << 10 }

func (g group) peakResidentBytes() int64 { return g.sumProc("status", "VmHWM:") << 10 }

func (g group) writtenBytes() int64 {
	return g.sumProc("io", "write_bytes:") - g.sumProc("io", "cancelled_write_bytes:")
}

// wakeups returns how often a thread has gone to sleep.
func (g group) wakeups() (sum int64) {
	for _, srv := range g {
		for _, thread := range must(os.ReadDir(fmt.Sprintf("/proc/%d/task", srv.Pid))) {
			sum += group{srv}.sumProc("task/"+thread.Name()+"/status", "voluntary_ctxt_switches:")
		}
	}
	return sum
}

// sumProc adds up a field of a file in /proc/PID.
func (g group) sumProc(file, label string) (sum int64) {
	for _, srv := range g {
		text := must(os.ReadFile(fmt.Sprintf("/proc/%d/%s", srv.Pid, file)))
		sum += must(numberAfter(string(text), label))
	}
	return sum
}

func numberAfter(text, label string) (int64, error) {
	_, rest, _ := strings.Cut("\n"+text, "\n"+label)
	words := strings.Fields(rest)
	if len(words) == 0 {
		return 0, fmt.Errorf("no line starts with %q", label)
	}
	return strconv.ParseInt(words[0], 10, 64)
}

// awaitIdle waits, for a limited time, until background work such as compaction has finished.
func (g group) awaitIdle() {
	const interval, intervalsMax = 100 * time.Millisecond, 30
	for range intervalsMax {
		before := g.cpu()
		time.Sleep(interval)
		if g.cpu()-before < interval/10 {
			return
		}
	}
}

// cpuFor returns the CPU time that f causes, including the background work after it.
func (g group) cpuFor(f func()) time.Duration {
	before := g.cpu()
	f()
	g.awaitIdle()
	return g.cpu() - before
}

// dirBytes returns the size of the files in a directory. It skips those that are deleted meanwhile.
func dirBytes(dir string) (bytes int64) {
	_ = filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
