// Pairs compares two servers, or two builds of this one. In half a minute it detects a difference
// of one or two percent, even if the speed of the machine varies by a third during that time.
//
// Each server has its own redis-benchmark process, which is paused and resumed with SIGSTOP and
// SIGCONT. The two servers run alternately for a fifth of a second each, and every round yields the
// ratio of two adjacent runs. The program prints the mean of all rounds with its standard error. It
// drops the highest and the lowest tenth of the ratios, because the disk disturbs some rounds.
//
//	go run ./bench/pairs -test LPUSH -pipeline 16
//	go run ./bench/pairs -a "/tmp/before --port {port} --dir {dir}" -b redoubt -test SET
//
// The load restarts in each round. A server that takes seconds to adapt to its load needs longer
// rounds: -seconds 2.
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
	rampUp   = 30 * time.Millisecond // the beginning of a round, which is not counted
	endless  = 1_000_000_000         // requests: redis-benchmark counts in 32 bits
)

type options struct {
	commands       [2]string
	test, pipeline string
	clients        string
	rounds         int
	seconds        float64
}

// contender is a server with its clients.
type contender struct {
	srv      *process.Server
	conn     *wire.Conn
	clients  *exec.Cmd
	exited   chan struct{}   // closed when redis-benchmark has exited
	stderr   strings.Builder // of redis-benchmark; complete once exited is closed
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
	var contenders [2]*contender
	for i, name := range o.commands {
		if contenders[i], err = start(o, name, base); err != nil {
			return err
		}
		defer contenders[i].kill()
	}
	for round := range o.rounds {
		for i := range contenders {
			if err := contenders[(round+i)%2].work(time.Duration(o.seconds * float64(time.Second))); err != nil {
				return err
			}
		}
	}
	a, b := contenders[0], contenders[1]
	mean, stdErr := ratio(a.rates, b.rates)
	fmt.Printf("%s, pipeline %s, %s clients: a %.0f, b %.0f per second; b / a = %.3f +- %.3f; processor of the servers: %.2f and %.2f "+
		"us a request\n",
		o.test, o.pipeline, o.clients, average(a.rates), average(b.rates), mean, stdErr, 1e6*a.cpu/float64(a.answered),
		1e6*b.cpu/float64(b.answered))
	return nil
}

// start starts a server and its clients, lets them warm up, and pauses the clients.
func start(o options, name, base string) (*contender, error) {
	srv, err := process.Serve(name, base, startMax)
	if err != nil {
		return nil, err
	}
	s := &contender{srv: srv, exited: make(chan struct{})}
	var test []string
	if s.conn, err = wire.Dial(srv.Addr, startMax); err == nil {
		test, err = s.prepare(o.test)
	}
	if err == nil {
		s.clients = exec.Command("redis-benchmark", append([]string{"-p", strconv.Itoa(srv.Port), "-P", o.pipeline, "-c", o.clients,
			"-n", strconv.Itoa(endless), "-d", "64", "-r", "100000", "-q"}, test...)...)
		s.clients.Stderr = &s.stderr
		err = s.clients.Start()
	}
	if err != nil {
		srv.Kill()
		return nil, err
	}
	go func() {
		defer close(s.exited)
		s.clients.Wait() // any exit is unexpected, so the reason does not matter
	}()
	select {
	case <-s.exited:
		srv.Kill()
		return nil, fmt.Errorf("redis-benchmark has ended at once; is there a test %q? %s", o.test, s.stderr.String())
	case <-time.After(warmUp):
	}
	if err := s.signal(syscall.SIGSTOP); err != nil {
		s.kill()
		return nil, err
	}
	return s, nil
}

// prepare returns the arguments of redis-benchmark for a test. For EVALSHA it loads the script; the
// rates then include the script's INCR.
func (s *contender) prepare(test string) ([]string, error) {
	if test != "EVALSHA" {
		return []string{"-t", test}, nil
	}
	sha, err := s.conn.Do("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
	return []string{"EVALSHA", sha.Text, "1", "counter:__rand_int__"}, err
}

func (s *contender) kill() {
	s.clients.Process.Kill()
	<-s.exited
	s.srv.Kill()
}

// signal signals redis-benchmark. It fails if that has exited, for example because its server did.
func (s *contender) signal(which syscall.Signal) error {
	if err := s.clients.Process.Signal(which); err != nil {
		return fmt.Errorf("redis-benchmark: %w; the server said:\n%s", err, s.srv.Tail())
	}
	return nil
}

// work resumes the clients for the duration d, and records their rate.
func (s *contender) work(d time.Duration) error {
	if err := s.signal(syscall.SIGCONT); err != nil {
		return err
	}
	time.Sleep(rampUp)
	cpu, began := load.CPUSeconds(s.srv.Pid), time.Now()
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
	s.cpu += load.CPUSeconds(s.srv.Pid) - cpu
	return s.signal(syscall.SIGSTOP)
}

var processed = regexp.MustCompile(`total_commands_processed:(\d+)`)

func (s *contender) count() (int64, error) {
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
func ratio(a, b []float64) (mean, stdErr float64) {
	r := make([]float64, len(a))
	for i := range a {
		r[i] = b[i] / a[i]
	}
	slices.Sort(r)
	r = r[len(r)/10 : len(r)-len(r)/10]
	mean = average(r)
	for _, x := range r {
		stdErr += (x - mean) * (x - mean)
	}
	n := float64(len(r))
	return mean, math.Sqrt(stdErr / max(n-1, 1) / n)
}

func average(list []float64) (mean float64) {
	for _, x := range list {
		mean += x / float64(len(list))
	}
	return mean
}
