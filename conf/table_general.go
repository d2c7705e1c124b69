package conf

import (
	"errors"
	"math"
	"slices"
	"strings"
)

const (
	whyForeground = "The process stays in the foreground; let a service manager put it in the background."
	whySyslog     = "The log goes to standard output or logfile."
	whyAffinity   = "Goroutines are not bound to processors; use taskset or a cgroup."
)

func generalDirectives() []Directive {
	return []Directive{
		{Name: "dir", Kind: Path, Default: "./redoubt-data", Scope: Node, Protected: true, Meaning: Active,
			Summary: "Directory of all data. A running node cannot move it, so unlike Redis' it is immutable.", validate: validPath},
		{Name: "databases", Kind: Integer, Min: 1, Max: math.MaxInt32, Default: "16", Scope: Cluster, Meaning: Active,
			Summary: "Number of databases for SELECT."},
		{Name: "loglevel", Kind: Enum, Values: []string{"debug", "verbose", "notice", "warning"}, Default: "notice", Scope: Node,
			Mutable: true, Meaning: Active,
			Summary: "The least important messages that are logged."},
		{Name: "logfile", Kind: String, Scope: Node, Meaning: Active,
			Summary: "File for the log; none is standard output."},
		{Name: "pidfile", Kind: String, Unset: true, Scope: Node, Meaning: Active,
			Summary: "File that holds the process id while the server runs."},
		{Name: "io-threads", Kind: Integer, Min: 1, Max: 128, Default: "1", Scope: Node, Meaning: Active,
			Summary: "Number of event loops that serve connections."},
		{Name: "hz", Kind: Integer, Max: math.MaxInt32, Default: "10", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "Background work follows the load; INFO shows the number.", clampMin: 1, clampMax: 500},
		{Name: "shutdown-timeout", Kind: Integer, Max: math.MaxInt32, Default: "10", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice,
			Why:     "A shutdown waits for no other member: what was acknowledged is on the disks of a majority."},
		{Name: "set-proc-title", Kind: Bool, Default: "yes", Scope: Node, Meaning: AcceptedWithNotice,
			Why: "The process list shows the command line."},
		{Name: "proc-title-template", Kind: String, Default: "{title} {listen-addr} {server-mode}", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice,
			Why:     "The process list shows the command line.", validate: validTitleTemplate},
		{Name: "daemonize", Kind: Bool, Default: "no", Scope: Node, Meaning: AcceptedWithNotice, Why: whyForeground},
		{Name: "supervised", Kind: Enum, Values: []string{"upstart", "systemd", "auto", "no"}, Default: "no", Scope: Node, Meaning: Active,
			Summary: "Service manager of the process. The value has no effect: systemd is notified of readiness whenever it " +
				"asks for that " +
				"(NOTIFY_SOCKET, as with Type=notify)."},
		{Name: "always-show-logo", Kind: Bool, Default: "no", Scope: Node, Meaning: AcceptedWithNotice, Why: "There is no logo to show."},
		{Name: "syslog-enabled", Kind: Bool, Default: "no", Scope: Node, Meaning: AcceptedWithNotice, Why: whySyslog},
		{Name: "syslog-ident", Kind: String, Default: "redis", Scope: Node, Meaning: AcceptedWithNotice, Why: whySyslog},
		{Name: "syslog-facility", Kind: Enum, Default: "local0", Scope: Node, Meaning: AcceptedWithNotice, Why: whySyslog,
			Values: []string{"user", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"}},
		{Name: "shutdown-on-sigint", Kind: Flags, Values: shutdownFlags(), Default: "default", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice,
			Why:     "SIGINT is treated like SIGTERM.", validate: validShutdown},
		{Name: "shutdown-on-sigterm", Kind: Flags, Values: shutdownFlags(), Default: "default", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice,
			Why:     "Every shutdown is clean. Its save and nosave apply only with `keep-redis-files yes`.", validate: validShutdown},
		{Name: "io-threads-do-reads", Kind: Bool, Default: "no", Scope: Node, Meaning: AcceptedWithNotice,
			Why: "Every event loop of io-threads reads its own connections."},
		{Name: "dynamic-hz", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "Background work follows the work there is, not the number of clients."},
		{Name: "server_cpulist", Kind: String, Unset: true, Scope: Node, Meaning: AcceptedWithNotice, Why: whyAffinity},
		{Name: "bio_cpulist", Kind: String, Unset: true, Scope: Node, Meaning: AcceptedWithNotice, Why: whyAffinity},
		{Name: "aof_rewrite_cpulist", Kind: String, Unset: true, Scope: Node, Meaning: AcceptedWithNotice, Why: whyAffinity},
		{Name: "bgsave_cpulist", Kind: String, Unset: true, Scope: Node, Meaning: AcceptedWithNotice, Why: whyAffinity},
		{Name: "oom-score-adj", Kind: Enum, Values: []string{"no", "yes", "relative", "absolute"}, Default: "no", Scope: Node,
			Mutable: true, Meaning: AcceptedWithNotice,
			Why: "The kernel's OOM score is left to the service manager."},
		{Name: "oom-score-adj-values", Kind: OOMScores, Default: "0 200 800", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "The kernel's OOM score is left to the service manager."},
		{Name: "disable-thp", Kind: Bool, Default: "yes", Scope: Node, Meaning: AcceptedWithNotice,
			Why: "No process is forked. Dense data asks for huge pages and sparse data refuses them, whatever the kernel's default is."},
		{Name: "ignore-warnings", Kind: String, Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "There is no check of the kernel that could be ignored."},
		{Name: "crash-log-enabled", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "A crash always leaves Go's own report."},
		{Name: "crash-memcheck-enabled", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "Memory is not tested after a crash."},
		{Name: "use-exit-on-panic", Kind: Bool, Default: "no", Scope: Node, Mutable: true, Hidden: true, Meaning: AcceptedWithNotice,
			Why: "A broken invariant always ends the process with a report."},
		{Name: "watchdog-period", Kind: Integer, Max: math.MaxInt32, Default: "0", Scope: Node, Mutable: true, Hidden: true,
			Meaning: AcceptedWithNotice,
			Why:     "There is no software watchdog; use a profile."},
	}
}

// validPath returns the error that chdir would return.
func validPath(path string) error {
	if path == "" {
		return errors.New("No such file or directory")
	}
	return nil
}

func shutdownFlags() []string { return []string{"default", "save", "nosave", "now", "force"} }

func validShutdown(flags string) error {
	words := strings.Fields(flags)
	if slices.Contains(words, "save") && slices.Contains(words, "nosave") {
		return errors.New("shutdown options SAVE and NOSAVE can't be used simultaneously")
	}
	return nil
}

// validTitleTemplate accepts known variables in braces, and a doubled brace for a literal one. The
// title must not be empty when {title}, {server-mode} and {unixsocket} are empty.
func validTitleTemplate(template string) error {
	bad := errors.New("template format is invalid or contains unknown variables")
	var literal strings.Builder
	for template != "" {
		before, rest, found := strings.Cut(template, "{")
		literal.WriteString(before)
		if !found {
			break
		}
		if after, doubled := strings.CutPrefix(rest, "{"); doubled {
			literal.WriteByte('{')
			template = after
			continue
		}
		name, after, closed := strings.Cut(rest, "}")
		if !closed {
			return bad
		}
		switch name {
		case "title", "server-mode", "unixsocket":
		case "listen-addr", "config-file", "port", "tls-port":
			literal.WriteString(name)
		default:
			return bad
		}
		template = after
	}
	if strings.Trim(literal.String(), " ") == "" {
		return bad
	}
	return nil
}
