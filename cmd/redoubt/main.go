// Command redoubt is the server, redoubt [redis.conf] [--directive value ...], and its tools:
// init, status, backup, check, restore, recover, repair, import, export and add-shards.
package main

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/access"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/descriptors"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/healthcheck"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/logfile"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/pidfile"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/procs"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/reload"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/scratch"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/systemd"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/fromredis/redisfiles"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/server"
)

func main() {
	scratch.ExitIfInterrupted()
	args := hideSecrets(os.Args[1:])
	publicPerm := os.FileMode(0o777 &^ unix.Umask(0o077)) // the permissions that the original umask allows, for files other than data
	if err := run(args, publicPerm); err != nil {
		last := logfile.NewQueue(os.Stderr, droppedLinesNotice)
		fmt.Fprintln(last, err)
		last.Drain(logDrainMax)
		os.Exit(1)
	}
}

// logDrainMax is how long the process waits at exit for a log that is not being read.
const logDrainMax = time.Second

func run(args []string, publicPerm os.FileMode) error {
	if len(args) > 0 && args[0] == "--check-access" {
		return access.Check(splitDefaults(args[1:]))
	}
	commandLine := slices.Clone(args)
	defaults, args := splitDefaults(args)
	if args = wordsAsFlags(args); len(args) == 1 {
		switch args[0] {
		case "-v", "--version":
			fmt.Println(versionLine())
			return nil
		case "--health-check":
			return healthcheck.Check()
		case "--reload-record":
			return reload.Record(os.Getenv(reloadVariable))
		case "--reload-check":
			return reload.Check(os.Getenv(reloadVariable), os.Stdout)
		case "-h", "--help", "help":
			fmt.Print(usage)
			return nil
		}
	}
	if known, err := runTool(args); known {
		return err
	}
	set, notices, err := conf.LoadOver(defaults, args, os.Stdin)
	if err != nil {
		return withHint(err, args)
	}
	if redisfiles.IsPersistenceOff(set) {
		set.SetDefault("durability", "replicated")
	}
	if redisfiles.IsImportedNode(set) && !set.View().IsInMemory() { // a file in the directory must not lower the durability
		notices = set.KeepRedisFilesByDefault(notices)
	}
	isRestart, err := importDirectives(set)
	if err != nil {
		return fmt.Errorf("cannot restore the directives of the last process; start this node again: %w", err)
	}
	signal.Ignore(syscall.SIGPIPE) // otherwise a write to the log would kill the server once the log's reader has exited
	logger, logQueue, err := openLog(set, publicPerm)
	if err != nil {
		return err
	}
	defer logQueue.Drain(logDrainMax)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT) // before the log and the pidfile show the process ID
	logger.Info("Redoubt is starting", "version", version, "pid", os.Getpid(), "dir", set.String("dir"),
		"durability", set.String("durability"))
	logNotices(logger, notices)
	files, err := budgetDescriptors(set, logger)
	if err != nil {
		return err
	}
	if os.Getenv("GOGC") == "" {
		tuneCollector(set)
	}
	if path := set.String("pidfile"); path != "" {
		if file, err := pidfile.Write(path, os.Getpid(), 0o644&publicPerm); err != nil {
			logger.Warn("the pidfile was not written", "err", err)
		} else {
			defer file.Remove()
		}
	}
	answerReloads(set, logger, defaults, args, isRestart)
	err = serve(set, logger, logQueue, files, publicPerm, signals, restarter(commandLine, set, publicPerm), isRestart)
	if err != nil && set.String("logfile") != "" {
		logger.Error(err.Error()) // the log is where operators look; main prints the error if there is no log
	}
	return err
}

// recognitionDelay is the value of server.Options.Recognition. It is more than twice the interval
// at which other members check whether a missing one is back.
const recognitionDelay = 250 * time.Millisecond

// The heap may grow by a percentage between collections. Almost all data is outside Go's heap, so
// the heap is small and mostly garbage, and a collection takes a few milliseconds. Under a small
// maxmemory it may grow by one percent per maxmemoryPerGCPercent bytes.
const (
	gcPercent             = 100
	gcPercentMin          = 35
	maxmemoryPerGCPercent = 8 << 20
)

// tuneCollector sets the collector's percentage, now and whenever maxmemory changes.
func tuneCollector(set *conf.Set) {
	tune := func() {
		percent := int64(gcPercent)
		if limit := set.Bytes("maxmemory"); limit > 0 {
			percent = min(max(limit/maxmemoryPerGCPercent, gcPercentMin), gcPercent)
		}
		memory.SetGCPercent(percent)
	}
	tune()
	set.Subscribe(func(changed []string) {
		if slices.Contains(changed, "maxmemory") {
			tune()
		}
	})
}

func serve(set *conf.Set, logger *slog.Logger, logQueue *logfile.Queue, files descriptors.Budget, publicPerm os.FileMode,
	signals <-chan os.Signal, restart func() error, isRestart bool) error {
	shutdown := make(chan string, 1)
	o := server.Options{Conf: set, Log: logger, Version: version, Recognition: recognitionDelay, Restarted: isRestart,
		Wall:      wallClock(os.Getenv(testClockVariable)),
		SyncDelay: testSyncDelay(),
		OwnFiles:  int(files.ReservedFDs), ClientRoom: files.ClientCapacity, SocketPerm: publicPerm}
	var exiting sync.Mutex // further errors from the same damage must not exit before the restart
	o.Restart = func(reason string) {
		exiting.Lock()
		defer exiting.Unlock()
		logger.Warn("Redoubt restarts: " + reason)
		logQueue.Drain(logDrainMax)
		logger.Error("Redoubt cannot restart itself: start it again to continue", "err", restart())
	}
	o.Fatal = func(reason string) {
		exiting.Lock()
		var last bytes.Buffer
		slog.New(slog.NewTextHandler(&last, nil)).Error("Redoubt cannot go on: " + reason)
		logQueue.CloseWith(last.Bytes(), logDrainMax)
		os.Exit(1)
	}
	o.Shutdown = func(by string) {
		select {
		case shutdown <- by:
		default: // SHUTDOWN has been requested already
		}
	}
	if err := procs.UseLongTimeSlices(); err != nil {
		logger.Debug("the kernel did not grant longer CPU time slices", "err", err)
	}
	tuner := newTuner(set)
	o.Heavy, o.Long = tuner.Heavy, tuner.Long
	manager := systemd.New(os.Getenv("NOTIFY_SOCKET"))
	started := manager.Starting("Loading the data, or waiting for a quorum of the cluster")
	recordPanics(set.String("dir"))
	reloads := make(chan os.Signal, 1)
	signal.Notify(reloads, syscall.SIGALRM) // logrotate sends the usual signals, and must not activate staged files
	o.ReloadCertificates = reloads
	reportHealthy := prepareHealthCheck(set, logger)
	srv, err := open(o, signals, shutdown)
	if started(); manager != nil {
		delayAddressError(err, signals)
	}
	if srv == nil || err != nil {
		return err
	}
	recordPanics(set.String("dir")) // after the first startup
	tuner.Start(func() procs.LoadCounters { return procs.LoadCounters(srv.Traffic()) })
	defer tuner.Stop()
	stopped := make(chan struct{})
	defer close(stopped)
	go procs.TuneTimeSlices(func() int64 { return srv.Traffic().Messages }, stopped)
	memory.BoundHeap()
	debug.FreeOSMemory() // frees the garbage of startup now; the collector would wait until the heap has doubled
	logReady(logger, set, srv.Addresses())
	manager.Ready()
	reportHealthy()
	select {
	case sig := <-signals:
		logger.Info("Received " + strings.ToUpper(sig.String()) + ", stopping")
	case by := <-shutdown:
		logger.Info("Stopping at a client's request", "by", by)
	}
	manager.Stopping(time.Duration(set.Int("shutdown-delay")) * time.Second)
	go func() {
		<-signals // a second signal exits immediately
		os.Exit(1)
	}()
	if set.Bool("keep-redis-files") {
		defer manager.Starting("Ending, and saving Redis' files")() // keeps extending systemd's timeout
	}
	return srv.Close()
}

// logReady adds Redis' own wording for a node that replaces Redis, since test tools wait for it.
func logReady(logger *slog.Logger, set *conf.Set, addresses []string) {
	logger = logger.With("addresses", strings.Join(addresses, " "))
	if set.Bool("keep-redis-files") {
		logger = logger.With("redis", "* Ready to accept connections tcp")
	}
	logger.Info("Ready to accept connections")
}

// newTuner returns nil if the user has set GOMAXPROCS, or more than one event loop.
func newTuner(set *conf.Set) *procs.Tuner {
	if os.Getenv("GOMAXPROCS") != "" || set.Int("io-threads") > 1 {
		return nil
	}
	return procs.New()
}

// open starts the server. It returns nil, nil if a shutdown is requested during startup, for
// example while the node waits for a quorum. No write has been acknowledged at that point, so no
// clean shutdown is needed.
func open(o server.Options, signals <-chan os.Signal, shutdown <-chan string) (*server.Server, error) {
	type opened struct {
		srv *server.Server
		err error
	}
	done := make(chan opened, 1)
	go func() {
		srv, err := server.Open(o)
		done <- opened{srv, err}
	}()
	select {
	case d := <-done:
		return d.srv, d.err
	case sig := <-signals:
		o.Log.Info("Received " + strings.ToUpper(sig.String()) + " during startup, exiting")
	case <-shutdown:
		o.Log.Info("A client sent SHUTDOWN during startup, exiting")
	}
	return nil, nil
}

// openLog returns a logger that writes to logfile, or to standard output, as Redis does. Its lines
// go through a queue, which must be drained before the process exits.
func openLog(set *conf.Set, publicPerm os.FileMode) (logger *slog.Logger, logQueue *logfile.Queue, err error) {
	// Rules of logrotate send these signals, and so does a terminal that is closed. They never
	// terminate the server, so they are caught before the file exists, and also without a file.
	rotated := make(chan os.Signal, 1)
	signal.Notify(rotated, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM)
	var out io.Writer = os.Stdout
	if path := set.String("logfile"); path != "" {
		f, err := logfile.Open(path, 0o644&publicPerm)
		if err != nil {
			return nil, nil, fmt.Errorf("Can't open the log file: %w", err)
		}
		out = f
		go func() {
			for range rotated {
				f.Reopen()
			}
		}()
	}
	logQueue = logfile.NewQueue(out, droppedLinesNotice)
	log.SetOutput(logfile.NewQueue(os.Stderr, droppedLinesNotice)) // where libraries log
	return slog.New(slog.NewTextHandler(logQueue, &slog.HandlerOptions{Level: logLevel{set}})), logQueue, nil
}

// logLevel is the directive loglevel, which CONFIG SET may change.
type logLevel struct{ conf *conf.Set }

func (l logLevel) Level() slog.Level {
	switch l.conf.String("loglevel") {
	case "debug", "verbose":
		return slog.LevelDebug
	case "warning":
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// droppedLinesNotice returns the line that is logged instead of the dropped ones.
func droppedLinesNotice(count int) []byte {
	var b bytes.Buffer
	slog.New(slog.NewTextHandler(&b, nil)).Warn("Lines of this log were dropped here, since it was read or written too slowly",
		"lines", count)
	return b.Bytes()
}

func logNotices(logger *slog.Logger, notices []conf.Notice) {
	for _, n := range notices {
		logger.Info(n.Text, "directive", n.Directive)
	}
}

// budgetDescriptors reserves file descriptors for the Raft log, the store and the other members,
// and reduces maxclients to what is left.
func budgetDescriptors(set *conf.Set, logger *slog.Logger) (descriptors.Budget, error) {
	requested := set.Int("maxclients")
	files, err := descriptors.Allocate(requested)
	if err != nil || files.ClientFDs == requested {
		return files, err
	}
	logger.Warn("maxclients is reduced, as the limit of open files is too low for it: raise that (ulimit -n, LimitNOFILE= of systemd)",
		"maxclients", files.ClientFDs, "asked", requested, "open files", files.ClientFDs+files.ReservedFDs, "own", files.ReservedFDs)
	return files, set.Change([][2]string{{"maxclients", strconv.FormatInt(files.ClientFDs, 10)}})
}

const usage = `Usage: redoubt [/path/to/redis.conf] [options] [-]
       redoubt - (read config from stdin)
       redoubt --defaults [options] -- ... (a file and later options win over these)
       redoubt version (or -v, --version)
       redoubt help [TOOL] (or -h, --help)
       redoubt TOOL [options]

Tools:
       init        write the configuration, certificates and passwords of a group
       status      show the health, alarms and members of a running group
       backup      write a backup file, from a running member or a stopped one's directory
       check       verify a backup file or a continuous backup
       restore     create a new group from a backup, or copy its keys into a running one
       recover     turn one member's directory into a new group, after a majority was lost
       repair      let a damaged member copy the data again from its healthy group
       import      load the data of Redis or etcd
       export      write a snapshot file for etcd
       add-shards  add groups to a cluster of shards

Examples:
       redoubt (a durable node on 127.0.0.1:6379, data in ./redoubt-data)
       redoubt /etc/redoubt/6379.conf
       redoubt --port=7777 --dir=/var/lib/redoubt
       redoubt --port 7777 --maxmemory 2gb --requirepass secret
       redoubt --port 7002 --dir b --join 127.0.0.1:7001 (a further node of a cluster)
       redoubt --port 7001 --dir a --initial-cluster 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
               (one of three nodes that form a cluster; start the others with the same list)
       redoubt dist/cache.conf --maxmemory 2gb (a cache: it evicts keys, and syncs in the background)
       redoubt init --out group 10.0.0.1 10.0.0.2 10.0.0.3 (a group with TLS and a password)
       redoubt backup --from 127.0.0.1:7001 --out monday.backup
       redoubt restore --from monday.backup --dir c (a new group with one member)
       redoubt restore --from s3://bucket/prod --to-time 2027-01-08T17:03:11Z --dir c
       redoubt recover --dir a (all that is left of a cluster becomes a cluster of one)
`
