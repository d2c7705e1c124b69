package sentinelport

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/internal/glob"
	"github.com/redoubt-db/redoubt/resp"
)

// This file has the commands that monitoring uses. Most of them answer without a leader.

// stats count this port alone.
type stats struct {
	startedAt                                                time.Time
	commands, errors, rejectedConns, inputBytes, outputBytes atomic.Int64
}

func (s *session) info(args []string) resp.Value {
	var sections []string
	section := func(title, format string, values ...any) {
		if len(args) == 0 || slices.ContainsFunc(args, func(arg string) bool {
			return slices.Contains([]string{strings.ToLower(title), "all", "default", "everything"}, strings.ToLower(arg))
		}) {
			sections = append(sections, "# "+title+"\r\n"+fmt.Sprintf(strings.ReplaceAll(format+" ", " ", "\r\n"), values...))
		}
	}
	svc, o, counts := s.svc, &s.svc.o, &s.svc.stats
	uptime := time.Since(counts.startedAt)
	section("Server", "redis_version:%s redis_mode:sentinel arch_bits:%d process_id:%d run_id:%s tcp_port:%d server_time_usec:%d "+
		"uptime_in_seconds:%d uptime_in_days:%d", o.Conf.String("announce-redis-version"), strconv.IntSize, os.Getpid(), o.RunID,
		o.Conf.Int("sentinel-port"), time.Now().UnixMicro(), uptime/time.Second, uptime/(24*time.Hour))
	section("Clients", "connected_clients:%d maxclients:%d blocked_clients:0", svc.Connections(), o.Conf.Int("maxclients"))
	channels, patterns := svc.countSubscriptions()
	section("Stats", "total_connections_received:%d total_commands_processed:%d total_net_input_bytes:%d total_net_output_bytes:%d "+
		"rejected_connections:%d pubsub_channels:%d pubsub_patterns:%d total_error_replies:%d", svc.lastID.Load(), counts.commands.Load(),
		counts.inputBytes.Load(), counts.outputBytes.Load(), counts.rejectedConns.Load(), channels, patterns, counts.errors.Load())
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	section("CPU", "used_cpu_sys:%f used_cpu_user:%f", time.Duration(usage.Stime.Nano()).Seconds(),
		time.Duration(usage.Utime.Nano()).Seconds())
	g, status := svc.view(), "ok"
	if !g.hasLeader() {
		g.leader, status = svc.announced.Load().leader, "sdown"
	}
	section("Sentinel", "sentinel_masters:1 sentinel_tilt:0 sentinel_tilt_since_seconds:-1 sentinel_running_scripts:0 "+
		"sentinel_scripts_queue_length:0 sentinel_simulate_failure_flags:0 master0:name=%s,status=%s,address=%s,slaves=%d,sentinels=%d",
		g.name, status, g.leader.address(), max(0, len(g.members)-1), g.count(instance.isOtherSentinel)+1)
	return resp.BulkString(strings.Join(sections, "\r\n"))
}

func (svc *Service) countSubscriptions() (channelCount, patternCount int) {
	var channels, patterns []string
	svc.forEachSession(func(s *session) {
		s.mu.Lock()
		defer s.mu.Unlock()
		channels, patterns = append(channels, s.channels...), append(patterns, s.patterns...)
	})
	slices.Sort(channels)
	slices.Sort(patterns)
	return len(slices.Compact(channels)), len(slices.Compact(patterns))
}

func (s *session) checkQuorum(args []string) resp.Value {
	switch {
	case s.svc.o.IsShard():
		return errShard
	case args[0] != s.svc.masterName:
		return errNoMaster
	}
	return s.svc.view().checkQuorum()
}

// isMasterDown never grants the vote that the last argument may ask for.
func (s *session) isMasterDown(args []string) resp.Value {
	for _, arg := range args[1:3] {
		if _, err := strconv.ParseInt(arg, 10, 64); err != nil {
			return errNotInteger
		}
	}
	var down int64
	if !s.svc.view().hasLeader() && s.svc.announced.Load().leader.address() == net.JoinHostPort(args[0], args[1]) {
		down = 1
	}
	return resp.Array(resp.Int(down), resp.BulkString("*"), resp.Int(0))
}

func (s *session) infoCache(names []string) resp.Value {
	if slices.Contains(names, s.svc.masterName) {
		names = nil
	}
	return query(resp.Array(), groupView.infoCache)(s, names)
}

// config runs SENTINEL CONFIG GET. The user and the password are those with which a Sentinel logs
// in at others, which this port never does.
func (s *session) config(args []string) resp.Value {
	if !strings.EqualFold(args[0], "get") {
		return unknownCommand("sentinel|config")
	}
	set, hostnames := s.svc.o.Conf, "no"
	if s.svc.view().count(func(m instance) bool { return net.ParseIP(m.Host) == nil }) > 0 {
		hostnames = "yes"
	}
	var found []string
	for pair := range slices.Chunk([]string{"resolve-hostnames", hostnames, "announce-hostnames", hostnames,
		"announce-ip", set.String("cluster-announce-ip"), "announce-port", fmt.Sprint(set.Int("sentinel-announce-port")),
		"sentinel-user", "", "sentinel-pass", ""}, 2) {
		if slices.ContainsFunc(args[1:], func(p string) bool { return glob.MatchBounded([]byte(strings.ToLower(p)), []byte(pair[0])) }) {
			found = append(found, pair...)
		}
	}
	return resp.Map(bulks(found...)...)
}
