// Compare runs redis-benchmark alternately against redis-server (with an fsync before every reply)
// and against redoubt, on the same disk, and prints the ratios of the medians. A ratio above 1
// means that redoubt is faster. The speed of a virtual machine can vary by a factor of two, so the
// table also shows the server's CPU time per request, which varies less.
//
//	make bench
//	go run ./bench/compare -runs 5 -tests SET -pipelines 1,16
//	go run ./bench/compare -tests writes,hot
//
// tests.go lists the tests.
package main

import (
	"cmp"
	"encoding/csv"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/process"
)

const (
	clients             = 50
	keys                = 100_000
	valueBytes          = 64
	calibrationRequests = 20_000 // default size of the run that determines the length of the others
	startMax            = time.Minute
)

type options struct {
	runs         int
	tests        []test
	pipelines    []int
	seconds      float64
	dir          string
	singleClient bool
	profile      string
	metricsPort  int       // redoubt's port, for profiling
	commands     [2]string // redis, redoubt
}

// contender is one of the two servers.
type contender struct {
	name string
	srv  *process.Server
}

func main() {
	o := parse()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func parse() options {
	var o options
	var tests, pipelines string
	flag.IntVar(&o.runs, "runs", 5, "runs of each, in turn; the median counts")
	flag.StringVar(&tests, "tests", "all", "tests by name or group, with commas between: "+strings.Join(names(), " "))
	flag.StringVar(&pipelines, "pipelines", "1,16,64", "requests in flight per client, of those that the test is for")
	flag.Float64Var(&o.seconds, "seconds", 2.5, "how long a run shall take")
	flag.StringVar(&o.dir, "dir", "", "a folder on the disk to measure; empty is the system's for temporary files")
	flag.BoolVar(&o.singleClient, "one", true, "also one client alone, beside one fdatasync")
	flag.StringVar(&o.commands[0], "redis", "redis", "the server to compare with: redis, or a command line with {port} and {dir}")
	flag.StringVar(&o.commands[1], "redoubt", "redoubt", "redoubt (built here), or a command line with {port} and {dir}")
	flag.StringVar(&o.profile, "profile", "", "folder for profiles of redoubt's processor time, one of each test")
	flag.Parse()
	var err error
	if o.profile != "" {
		if o.metricsPort, err = process.FreePort(); err != nil {
			fmt.Fprintln(os.Stderr, "compare: -profile:", err)
			os.Exit(1)
		}
	}
	if o.tests, err = choose(tests); err != nil {
		fmt.Fprintln(os.Stderr, "compare: -tests:", err)
		os.Exit(2)
	}
	for _, p := range strings.Split(pipelines, ",") {
		n, err := strconv.Atoi(p)
		if err != nil {
			fmt.Fprintln(os.Stderr, "compare: -pipelines:", err)
			os.Exit(2)
		}
		o.pipelines = append(o.pipelines, n)
	}
	return o
}

func run(o options) error {
	base, err := os.MkdirTemp(o.dir, "redoubt-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(base)
	var pair [2]contender
	for i, name := range []string{"redis", "redoubt"} {
		var more []string
		if i == 1 && o.metricsPort > 0 {
			more = load.ProfileArgs(o.metricsPort)
		}
		if pair[i], err = start(name, o.commands[i], base, more...); err != nil {
			return err
		}
		defer pair[i].srv.Kill()
	}
	for _, c := range pair {
		if err := prepare(c.srv.Addr, o.tests); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	fmt.Printf("%d clients, %d-byte values, %d keys, %d runs of %.1f s in turn, medians\n\n", clients, valueBytes, keys, o.runs, o.seconds)
	fmt.Print("Processor: what the server takes, in the program and in the system. Below 1 redoubt takes less.\n\n")
	fmt.Println("| test | pipeline | redis/s | redoubt/s | ratio | to reach | processor us a request | ratio | p50 ms | p99 ms |")
	fmt.Println("|---|---|---|---|---|---|---|---|---|---|")
	for _, test := range o.tests {
		for _, pipeline := range o.pipelines {
			if !slices.Contains(test.pipelines, pipeline) {
				continue
			}
			if err := measureRow(o, pair, test, pipeline); err != nil {
				return err
			}
		}
	}
	if o.singleClient {
		return measureSingleClient(o, pair, base)
	}
	return nil
}

func start(name, command, base string, more ...string) (contender, error) {
	srv, err := process.Serve(command, base, startMax, more...)
	c := contender{name: name, srv: srv}
	if err != nil {
		return c, err
	}
	_, err = load.Fill(load.Options{Addr: c.srv.Addr, Keys: keys, ValueBytes: valueBytes, Connections: 4, Pipeline: 256})
	return c, err
}

// measureRow measures both servers with one test and pipeline depth, in the order A B A B. It skips
// a server that does not support the command.
func measureRow(o options, pair [2]contender, test test, pipeline int) error {
	var size [2]int
	var got [2][]result
	for i, c := range pair {
		known, err := supports(c.srv.Addr, test.needs...)
		if err != nil {
			return err
		}
		if !known {
			continue
		}
		r, err := benchmark(c, test, clients, pipeline, test.calibrationRequests)
		if err != nil {
			return err
		}
		size[i] = max(int(r.perSecond*o.seconds), test.calibrationRequests)
	}
	runs := func() (err error) {
		got, err = runAlternating(o, pair, test, pipeline, size)
		return err
	}
	var err error
	if o.metricsPort == 0 {
		err = runs()
	} else {
		took := time.Duration(2 * o.seconds * float64(o.runs) * float64(time.Second))
		err = load.Profile(o.metricsPort, took, filepath.Join(o.profile, fmt.Sprintf("%s-%d.prof", strings.ToLower(test.name), pipeline)),
			runs)
	}
	if err != nil {
		return err
	}
	fmt.Println(formatRow(test, pipeline, got))
	return nil
}

// runAlternating runs a test several times on each server, with the given number of requests. A
// count of 0 skips that server.
func runAlternating(o options, pair [2]contender, test test, pipeline int, requests [2]int) (got [2][]result, err error) {
	for range o.runs {
		for i, c := range pair {
			if requests[i] == 0 {
				continue
			}
			r, err := benchmark(c, test, clients, pipeline, requests[i])
			if err != nil {
				return got, err
			}
			got[i] = append(got[i], r)
		}
	}
	return got, nil
}

// formatRow returns a row of the table, with a dash for each missing value.
func formatRow(test test, pipeline int, got [2][]result) string {
	pair := func(text func(result) string) [2]string {
		out := [2]string{"-", "-"}
		for i, r := range got {
			if len(r) > 0 {
				out[i] = text(median(r))
			}
		}
		return out
	}
	ratio := func(of func(result) float64) string {
		if len(got[0]) == 0 || len(got[1]) == 0 {
			return "-"
		}
		redis, ours := of(median(got[0])), of(median(got[1]))
		if redis == 0 {
			return "-"
		}
		return fmt.Sprintf("%.2f", ours/redis)
	}
	goal := ""
	if g, ok := test.goals[pipeline]; ok {
		goal = fmt.Sprintf("%.1f", g)
	}
	rates := pair(func(r result) string { return fmt.Sprintf("%.0f", r.perSecond) })
	cost := pair(func(r result) string { return fmt.Sprintf("%.2f", 1e6*r.cpuSeconds) })
	p50 := pair(func(r result) string { return fmt.Sprintf("%.2f", r.p50) })
	p99 := pair(func(r result) string { return fmt.Sprintf("%.2f", r.p99) })
	return fmt.Sprintf("| %s | %d | %s | %s | %s | %s | %s / %s | %s | %s / %s | %s / %s |", test.name, pipeline,
		rates[0], rates[1], ratio(func(r result) float64 { return r.perSecond }), goal,
		cost[0], cost[1], ratio(func(r result) float64 { return r.cpuSeconds }), p50[0], p50[1], p99[0], p99[1])
}

// measureSingleClient measures one client without pipelining, and compares it with a bare
// fdatasync.
func measureSingleClient(o options, pair [2]contender, base string) error {
	var p50, cost [2]float64
	var bare [2]time.Duration
	for i, c := range pair {
		var got []result
		for range o.runs {
			r, err := benchmark(c, test{name: "SET"}, 1, 1, calibrationRequests/4)
			if err != nil {
				return err
			}
			got = append(got, r)
		}
		m := median(got)
		p50[i], cost[i] = 1000*m.p50, 1e6*m.cpuSeconds
	}
	for i, grow := range []bool{true, false} {
		var err error
		if bare[i], err = fdatasync(filepath.Join(base, "sync"), grow); err != nil {
			return err
		}
	}
	sync := float64(bare[0].Microseconds())
	fmt.Printf("\nOne client, SET, p50: redis %.0f us, redoubt %.0f us; one fdatasync %.0f us (in place: %d us); to reach: %.0f us. "+
		"Processor: redis %.0f us, redoubt %.0f us.\n",
		p50[0], p50[1], sync, bare[1].Microseconds(), max(1.5*sync, sync+100), cost[0], cost[1])
	return nil
}

// fdatasync returns the median time of one small write and its fdatasync, at the end of a file or
// in the middle of a preallocated one.
func fdatasync(path string, grow bool) (time.Duration, error) {
	const rounds, record = 2000, 128
	f, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	defer os.Remove(path)
	defer f.Close()
	data := []byte(load.Value(1, record))
	if !grow {
		for range rounds {
			f.Write(data)
		}
		f.Sync()
		f.Seek(0, io.SeekStart)
	}
	var took load.Latencies
	for range rounds {
		began := time.Now()
		if _, err := f.Write(data); err != nil {
			return 0, err
		}
		if err := dataSync(f); err != nil {
			return 0, err
		}
		took = append(took, time.Since(began))
	}
	return took.At(0.5), nil
}

// result holds the measurements of one run.
type result struct {
	perSecond  float64
	cpuSeconds float64 // of the server, per request
	p50, p99   float64 // milliseconds
}

// median returns the run with the median rate, combined with the median CPU time, which may come
// from another run. Other load on the machine hardly affects CPU time.
func median(r []result) result {
	middle := func(by func(result) float64) result {
		s := slices.Clone(r)
		slices.SortFunc(s, func(a, b result) int { return cmp.Compare(by(a), by(b)) })
		return s[len(s)/2]
	}
	m := middle(func(r result) float64 { return r.perSecond })
	m.cpuSeconds = middle(func(r result) float64 { return r.cpuSeconds }).cpuSeconds
	return m
}

// benchmark runs a test once, with redis-benchmark unless the test has a custom driver.
func benchmark(c contender, test test, clients, pipeline, requests int) (result, error) {
	if test.before != nil {
		if err := test.before(c.srv.Addr, requests); err != nil {
			return result{}, fmt.Errorf("before %s on %s: %w", test.name, c.name, err)
		}
	}
	before := load.CPUSeconds(c.srv.Pid)
	if test.driver != nil {
		r, err := test.driver(c.srv.Addr, clients, pipeline, requests)
		if err != nil {
			return r, fmt.Errorf("%s on %s: %w\n%s", test.name, c.name, err, c.srv.Tail())
		}
		r.cpuSeconds = (load.CPUSeconds(c.srv.Pid) - before) / float64(requests)
		return r, nil
	}
	args := []string{"-p", strconv.Itoa(c.srv.Port), "-c", strconv.Itoa(clients), "-d", strconv.Itoa(valueBytes),
		"-r", strconv.Itoa(max(test.randomRange, keys)), "-n", strconv.Itoa(requests), "-P", strconv.Itoa(pipeline), "--csv"}
	if test.command == nil {
		args = append(args, "-t", strings.ToLower(test.name))
	}
	out, err := exec.Command("redis-benchmark", append(args, test.command...)...).Output()
	took := load.CPUSeconds(c.srv.Pid) - before
	if err != nil {
		return result{}, fmt.Errorf("redis-benchmark on %s: %w\n%s", c.name, err, c.srv.Tail())
	}
	rows, err := csv.NewReader(strings.NewReader(string(out))).ReadAll()
	if err != nil || len(rows) < 2 || len(rows[1]) < 7 {
		return result{}, fmt.Errorf("redis-benchmark on %s printed %q", c.name, out)
	}
	number := func(i int) float64 { f, _ := strconv.ParseFloat(rows[1][i], 64); return f }
	return result{perSecond: number(1), cpuSeconds: took / float64(requests), p50: number(4), p99: number(6)}, nil
}
