// Command types measures JSON documents and Bloom filters, next to plain strings and next to
// Kvrocks. Both servers sync each write before they acknowledge it. It prints requests per second,
// and the server's CPU time per request, which depends less on other load on the machine.
//
//	make bench-types ARGS="-tests 'JSON.SET|BF' -pipeline 16"
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	keys     = 1000
	startMax = time.Minute
	runMax   = 2 * time.Second // Kvrocks writes a whole filter for each item, and would fill the disk
)

type bench struct {
	binary, kvrocks, profiles string
	requests, runs            int
	options                   load.Options
	chosen                    *regexp.Regexp
}

// test is one command under load.
type test struct {
	name    string
	plain   string   // the test of strings with which it is compared
	prepare []string // a command that runs once; may be nil
	command func(i int) []string
}

// tests returns the tests in an order in which each finds its keys.
func tests() []test {
	var documents, names [keys]string
	for i := range keys {
		documents[i], names[i] = document(i), load.Name(i)
	}
	add := func(key string) func(int) []string {
		return func(i int) []string { return []string{"BF.ADD", key, "item:" + strconv.Itoa(i)} }
	}
	return []test{
		{name: "SET", command: func(i int) []string { return []string{"SET", "s" + names[i%keys], documents[i/7%keys]} }},
		{name: "GET", command: func(i int) []string { return []string{"GET", "s" + names[i%keys]} }},
		{name: "JSON.SET", plain: "SET", command: func(i int) []string {
			return []string{"JSON.SET", names[i%keys], "$", documents[i/7%keys]}
		}},
		{name: "JSON.GET", plain: "GET", command: func(i int) []string { return []string{"JSON.GET", names[i%keys]} }},
		{name: "JSON.GET of a path", plain: "GET", command: func(i int) []string {
			return []string{"JSON.GET", names[i%keys], "$.visits"}
		}},
		{name: "JSON.NUMINCRBY", plain: "SET", command: func(i int) []string {
			return []string{"JSON.NUMINCRBY", names[i%keys], "$.visits", "1"}
		}},
		{name: "BF.INSERT, filters of 1.4 kB", command: func(i int) []string {
			return []string{"BF.INSERT", "f" + names[i%keys], "CAPACITY", "1000", "ITEMS", "item:" + strconv.Itoa(i)}
		}},
		{name: "BF.ADD, a filter of 140 kB", prepare: []string{"BF.RESERVE", "medium", "0.01", "100000"}, command: add("medium")},
		{name: "BF.ADD, a filter of 1.4 MB", prepare: []string{"BF.RESERVE", "large", "0.01", "1000000"}, command: add("large")},
	}
}

// document returns an order of about 1 kB, with 50 values. The counter is its last member.
func document(seed int) string {
	text := func(n, size int) string { return load.Value(uint64(seed*100+n), size) }
	var items []string
	for i := range 10 {
		items = append(items, fmt.Sprintf(`{"sku":%q,"title":%q,"price":%d.95,"count":%d}`, text(i, 8), text(10+i, 30), 10+seed%80, i))
	}
	return fmt.Sprintf(
		`{"id":%d,"paid":true,"customer":{"name":%q,"street":%q,"city":%q},"items":[%s],"tags":["new","gift"],"note":%q,"visits":0}`,
		seed, text(20, 16), text(21, 24), text(22, 12), strings.Join(items, ","), text(23, 40))
}

func main() {
	b := &bench{}
	flag.StringVar(&b.binary, "binary", "", "the program; by default it is built")
	flag.StringVar(&b.kvrocks, "kvrocks", "", "the program of Kvrocks; without it there is no comparison")
	flag.StringVar(&b.profiles, "profiles", "", "a folder for a CPU profile of each test")
	flag.IntVar(&b.requests, "requests", 20_000, "requests of one run; fewer if they would take more than two seconds")
	flag.IntVar(&b.runs, "runs", 3, "runs of each test; the medians are shown")
	flag.IntVar(&b.options.Connections, "clients", 50, "connections")
	flag.IntVar(&b.options.Pipeline, "pipeline", 1, "requests that a connection sends at once")
	chosen := flag.String("tests", "", "a regular expression for the names of the tests")
	flag.Parse()
	var err error
	if b.chosen, err = regexp.Compile(*chosen); err == nil {
		err = b.run()
	}
	if err != nil {
		log.Fatal(err)
	}
}

func (b *bench) run() error {
	dir, err := os.MkdirTemp("", "bench-types-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if b.binary == "" {
		if b.binary, err = process.Build(dir); err != nil {
			return err
		}
	}
	profilePort, err := process.FreePort()
	if err != nil {
		return err
	}
	const listen = " --port {port} --dir {dir} --bind 127.0.0.1"
	ours, err := process.Serve(b.binary+listen, dir, startMax, load.ProfileArgs(profilePort)...)
	if err != nil {
		return err
	}
	defer ours.Kill()
	servers := []*process.Server{ours}
	if b.kvrocks != "" {
		peer, err := process.Serve(b.kvrocks+listen+" --log-dir stdout --rocksdb.write_options.sync yes", dir, startMax)
		if err != nil {
			return err
		}
		defer peer.Kill()
		servers = append(servers, peer)
	}
	return b.table(servers, profilePort)
}

func (b *bench) table(servers []*process.Server, profilePort int) error {
	const row = "%-32s %10s %8s | %10s %8s | %17s %17s\n"
	fmt.Printf("%d clients, pipelines of %d, documents of %d bytes\n", b.options.Connections, b.options.Pipeline, len(document(0)))
	fmt.Printf(row, "", "Redoubt", "", "Kvrocks", "", "% of Kvrocks", "% of strings")
	fmt.Printf(row, "", "requests/s", "CPU us", "requests/s", "CPU us", "by rate, by CPU", "by rate, by CPU")
	ours := map[string]result{}
	for _, t := range tests() {
		results, err := b.measure(t, servers)
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		if !b.chosen.MatchString(t.name) {
			continue
		}
		r, peer := results[0], results[1]
		ours[t.name] = r
		fmt.Printf(row, t.name, r.rateText(), r.cpuText(), peer.rateText(), peer.cpuText(), r.percentOf(peer), r.percentOf(ours[t.plain]))
		if b.profiles != "" {
			if err := b.profile(t, servers[0], profilePort); err != nil {
				return err
			}
		}
	}
	return nil
}

// result is the medians of one test on one server. It is zero if that was not measured.
type result struct{ rate, cpuMicros float64 }

func (r result) rateText() string { return fmt.Sprintf("%.0f", r.rate) }
func (r result) cpuText() string  { return fmt.Sprintf("%.1f", r.cpuMicros) }

func (r result) percentOf(other result) string {
	if other.rate == 0 {
		return ""
	}
	return fmt.Sprintf("%.0f, %.0f", 100*r.rate/other.rate, 100*other.cpuMicros/r.cpuMicros)
}

// measure alternates between the servers. A test that is not chosen only creates its keys.
func (b *bench) measure(t test, servers []*process.Server) (results [2]result, err error) {
	var requests [2]int
	for i, srv := range servers {
		n, began := keys, time.Now()
		if t.prepare != nil { // there is only one key
			n = 2 * b.options.Connections
		}
		if err := errors.Join(do(srv, t.prepare), b.send(t, srv, 0, n)); err != nil {
			return results, err
		}
		requests[i] = min(max(int(runMax.Seconds()/time.Since(began).Seconds()*float64(n)), n), b.requests)
	}
	if !b.chosen.MatchString(t.name) {
		return results, nil
	}
	var rates, micros [2][]float64
	for run := range b.runs {
		for i, srv := range servers {
			began, cpu := time.Now(), load.CPUSeconds(srv.Pid)
			if err := b.send(t, srv, keys+run*b.requests, requests[i]); err != nil {
				return results, err
			}
			rates[i] = append(rates[i], float64(requests[i])/time.Since(began).Seconds())
			micros[i] = append(micros[i], (load.CPUSeconds(srv.Pid)-cpu)*1e6/float64(requests[i]))
		}
	}
	for i := range servers {
		results[i] = result{median(rates[i]), median(micros[i])}
	}
	return results, nil
}

func median(list []float64) float64 { return slices.Sorted(slices.Values(list))[len(list)/2] }

func do(srv *process.Server, command []string) error {
	if command == nil {
		return nil
	}
	c, err := wire.Dial(srv.Addr, startMax)
	if err != nil {
		return err
	}
	defer c.Close()
	r, err := c.Do(command...)
	return errors.Join(err, r.Err())
}

func (b *bench) send(t test, srv *process.Server, first, n int) error {
	o := b.options
	o.Addr = srv.Addr
	_, err := load.Each(o, n, func(_ []string, i int) []string { return t.command(first + i) })
	return err
}

func (b *bench) profile(t test, srv *process.Server, port int) error {
	const duration = 2 * time.Second
	return load.Profile(port, duration, filepath.Join(b.profiles, strings.ReplaceAll(t.name, " ", "_")+".prof"), func() (err error) {
		for run, began := b.runs, time.Now(); err == nil && time.Since(began) < duration; run++ {
			err = b.send(t, srv, keys+run*b.requests, b.requests)
		}
		return err
	})
}
