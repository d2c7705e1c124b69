// Pairs compares two servers, or two builds of this one. In half a minute it shows a difference of one or two percent, though the speed of the
// machine may vary by a third meanwhile.
//
// Each server has its own clients, redis-benchmark, which are stopped and continued by signals (SIGSTOP, SIGCONT). The pairs of server and
// clients take turns of a fifth of a second. Each round gives the ratio of two neighbouring turns. The program prints the mean of all rounds
// with its standard error. It leaves out a tenth of the rounds at either end, since they are disturbed by the disk.
//
//	go run ./bench/pairs -test LPUSH -pipeline 16
//	go run ./bench/pairs -a "/tmp/before --port {port} --dir {dir}" -b redoubt -test SET
//
// The load begins anew in each round. A server that adapts to its load over seconds needs longer rounds: -seconds 2.
package main

import (
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	startMax = time.Minute
	warmUp   = time.Second           // for each server, before the first round
	lead     = 30 * time.Millisecond // the beginning of a round, which is not counted
	endless  = 1_000_000_000         // requests: redis-benchmark counts in 32 bits
)

type options struct {
	commands       [2]string
	test, pipeline string
	clients        string
	rounds         int
	seconds        float64
}

// side is a server with its clients.
type side struct {
	srv      *process.Server
	conn     *wire.Conn
	clients  *exec.Cmd
	ended    chan struct{}   // closed when the clients have
	said     strings.Builder // their error messages, complete when ended is closed
	answered int64
	cpu      float64 // seconds
	rates    []float64
}

func main() {
	var o options
	flag.StringVar(&o.commands[0], "a", "redis", "the one server: redis, redoubt, or a command line with {port} and {dir}")
	flag.StringVar(&o.commands[1], "b", "redoubt", "the other")
	flag.StringVar(&o.test, "test", "SET", "a test of redis-benchmark, or EVALSHA for a script that raises a counter")
	flag.StringVar(&o.pipeline, "pipeline", "1", "requests in flight per client")
	flag.StringVar(&o.clients, "clients", "50", "clients at once")
	flag.IntVar(&o.rounds, "rounds", 60, "how often each works")
	flag.Float64Var(&o.seconds, "seconds", 0.2, "for how long each time")
	flag.Parse()
	if o.rounds < 2 || o.seconds <= 0 {
		fmt.Fprintln(os.Stderr, "pairs: a ratio with its error takes two rounds of some length")
		os.Exit(2)
	}
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "pairs:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	base, err := os.MkdirTemp("", "redoubt-pairs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(base)
	var sides [2]*side
	for i, name := range o.commands {
		if sides[i], err = start(o, name, base); err != nil {
			return err
		}
		defer sides[i].kill()
	}
	for round := range o.rounds {
		for i := range sides {
			if err := sides[(round+i)%2].work(time.Duration(o.seconds * float64(time.Second))); err != nil {
				return err
			}
		}
	}
	a, b := sides[0], sides[1]
	mean, off := ratio(a.rates, b.rates)
	fmt.Printf("%s, pipeline %s, %s clients: a %.0f, b %.0f per second; b / a = %.3f +- %.3f; processor of the servers: %.2f and %.2f us a request\n",
		o.test, o.pipeline, o.clients, average(a.rates), average(b.rates), mean, off, 1e6*a.cpu/float64(a.answered), 1e6*b.cpu/float64(b.answered))
	return nil
}

// start lets the clients work for a while, and stops them.
func start(o options, name, base string) (*side, error) {
	srv, err := process.Serve(name, base, startMax)
	if err != nil {
		return nil, err
	}
	s := &side{srv: srv, ended: make(chan struct{})}
	var test []string
	if s.conn, err = wire.Dial(srv.Addr, startMax); err == nil {
		test, err = s.prepare(o.test)
	}
	if err == nil {
		s.clients = exec.Command("redis-benchmark", append([]string{"-p", strconv.Itoa(srv.Port), "-P", o.pipeline, "-c", o.clients,
			"-n", strconv.Itoa(endless), "-d", "64", "-r", "100000", "-q"}, test...)...)
		s.clients.Stderr = &s.said
		err = s.clients.Start()
	}
	if err != nil {
		srv.Kill()
		return nil, err
	}
	go func() {
		defer close(s.ended)
		s.clients.Wait() // they should not have ended, so the reason does not matter
	}()
	select {
	case <-s.ended:
		srv.Kill()
		return nil, fmt.Errorf("redis-benchmark has ended at once; is there a test %q? %s", o.test, s.said.String())
	case <-time.After(warmUp):
	}
	if err := s.signal(syscall.SIGSTOP); err != nil {
		s.kill()
		return nil, err
	}
	return s, nil
}

// prepare returns the arguments by which redis-benchmark runs a test. For EVALSHA it loads the script; the rates then count its INCR too.
func (s *side) prepare(test string) ([]string, error) {
	if test != "EVALSHA" {
		return []string{"-t", test}, nil
	}
	sha, err := s.conn.Do("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
	return []string{"EVALSHA", sha.Text, "1", "counter:__rand_int__"}, err
}

func (s *side) kill() {
	s.clients.Process.Kill()
	<-s.ended
	s.srv.Kill()
}

// signal also returns an error if the clients have ended, for example because their server has.
func (s *side) signal(which syscall.Signal) error {
	if err := s.clients.Process.Signal(which); err != nil {
		return fmt.Errorf("redis-benchmark: %w; the server said:\n%s", err, s.srv.Tail())
	}
	return nil
}

// work lets the clients work for this long.
func (s *side) work(d time.Duration) error {
	if err := s.signal(syscall.SIGCONT); err != nil {
		return err
	}
	time.Sleep(lead)
	cpu, began := load.Processor(s.srv.Pid), time.Now()
	from, err := s.count()
	if err != nil {
		return err
	}
	time.Sleep(d)
	to, err := s.count()
	if err != nil {
		return err
	}
	s.rates = append(s.rates, float64(to-from)/time.Since(began).Seconds())
	s.answered += to - from
	s.cpu += load.Processor(s.srv.Pid) - cpu
	return s.signal(syscall.SIGSTOP)
}

var processed = regexp.MustCompile(`total_commands_processed:(\d+)`)

func (s *side) count() (int64, error) {
	info, err := s.conn.Do("INFO", "stats")
	if err != nil {
		return 0, err
	}
	found := processed.FindStringSubmatch(info.String())
	if found == nil {
		return 0, fmt.Errorf("INFO stats: %.200q", info)
	}
	return strconv.ParseInt(found[1], 10, 64)
}

// ratio returns the mean of b / a over the rounds, and its standard error.
func ratio(a, b []float64) (mean, off float64) {
	r := make([]float64, len(a))
	for i := range a {
		r[i] = b[i] / a[i]
	}
	slices.Sort(r)
	r = r[len(r)/10 : len(r)-len(r)/10]
	mean = average(r)
	for _, x := range r {
		off += (x - mean) * (x - mean)
	}
	n := float64(len(r))
	return mean, math.Sqrt(off / max(n-1, 1) / n)
}

func average(list []float64) (mean float64) {
	for _, x := range list {
		mean += x / float64(len(list))
	}
	return mean
}
