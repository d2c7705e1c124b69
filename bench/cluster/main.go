// Cluster runs the same load against three nodes of this server, of etcd and of redis-server, in
// turn on the same disk. It prints the ratios of the medians. Above 1, redoubt is faster.
//
//	make bench-cluster
//	go run ./bench/cluster -seconds 2 -runs 1 -clients 50 -tests write
//	go run ./bench/cluster -against ""
//	make bench-etcd
//	go run ./bench/cluster -etcd-client raw -generator goroutines
//	go run ./bench/cluster -clients 50 -conns 0,1
//	go run ./bench/cluster -against redoubt=/tmp/before -seconds 0.5 -runs 20
//
// Every client has one request in flight: a SET or GET for this server, a Put or linearizable Range
// for etcd. For Redis a write is a SET with WAIT 1, sent together, so that it is on two nodes.
// Redis' reads return what the node has, without a guarantee, so they are only for orientation. The
// generator of the load runs on the same machine as the nodes, so its cost matters: see clients.go
// and etcdload.
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
)

const (
	keyBytes   = 9 // "k" and eight digits
	valueBytes = 256
	startMax   = time.Minute
	settleTime = 300 * time.Millisecond // between two runs, so that the nodes can finish their writes
)

type options struct {
	runs      int
	keys      int
	etcd      string // the kind of etcd client
	asEtcd    bool   // this server gets etcd's client too
	generator string // the generator for RESP
	seconds   time.Duration
	clients   []int
	conns     []int // number of connections that the clients share; 0 means one for each
	tests     []string
	where     []string
	against   []string
	dir       string
	binary    string
	args      []string
	profile   string
}

// job is one run: a number of clients on one node, for some time.
type job struct {
	write     bool
	event     bool // from a Put to the watches of all clients
	addr      string
	clients   int
	keys      int
	conns     int    // number of connections that the clients share; 0 means one for each
	generator string // the generator for RESP
	seconds   time.Duration
}

// contender is a group of three and the generator that speaks to it.
type contender interface {
	// addr returns the address of the leader, or of a follower.
	addr(leader bool) (string, error)
	// serves reports whether the node can serve such requests.
	serves(write, leader bool) bool
	fill(keys int) error
	run(job) (result, error)
	pids() []int
	kill()
}

func main() {
	o := parse()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

func parse() options {
	var o options
	var seconds float64
	var clients, conns, tests, where, against, args string
	flag.IntVar(&o.runs, "runs", 3, "runs of each, in turn; the median counts")
	flag.Float64Var(&seconds, "seconds", 5, "how long a run takes")
	flag.IntVar(&o.keys, "keys", 20_000, "keys that are written and read")
	flag.StringVar(&o.etcd, "etcd-client", "own",
		"what etcd's clients are: own, etcd's client library for Go, or raw, gRPC with nothing in between")
	flag.BoolVar(&o.asEtcd, "as-etcd", false, "measure this server at its etcd-port, with the same client as etcd")
	flag.StringVar(&o.generator, "generator", generators()[0], "what the clients of Redis' protocol are: "+strings.Join(generators(), ", "))
	flag.StringVar(&clients, "clients", "1,50,200", "clients at once")
	flag.StringVar(&conns, "conns", "0", "connections that the clients share, as goroutines of one program may; 0: one each")
	flag.StringVar(&tests, "tests", "write,read",
		"write, read, and with -as-etcd event: from a Put until each client has it from its watch")
	flag.StringVar(&where, "where", "leader,follower", "the nodes that are asked")
	flag.StringVar(&against, "against", "etcd,redis", "what to compare with; redoubt=FILE is another build of this server")
	flag.StringVar(&o.dir, "dir", "", "a folder on the disk to measure; empty is the system's for temporary files")
	flag.StringVar(&o.binary, "binary", "", "the server to measure; empty is built here")
	flag.StringVar(&args, "args", "", "more directives for each of its nodes")
	flag.StringVar(&o.profile, "profile", "", "folder for profiles of the processor time of redoubt's nodes")
	flag.Parse()
	o.seconds = time.Duration(seconds * float64(time.Second))
	o.tests, o.where, o.against, o.args = split(tests), split(where), split(against), strings.Fields(args)
	if !slices.Contains(generators(), o.generator) || !slices.Contains([]string{"own", "raw"}, o.etcd) {
		fmt.Fprintln(os.Stderr, "cluster: -generator:", o.generator, "-etcd-client:", o.etcd)
		os.Exit(2)
	}
	if slices.Contains(o.tests, "event") && (!o.asEtcd || slices.Contains(o.against, "redis")) {
		fmt.Fprintln(os.Stderr, "cluster: -tests event needs -as-etcd, and is not for redis")
		os.Exit(2)
	}
	o.clients, o.conns = numbers("-clients", clients, 1), numbers("-conns", conns, 0)
	return o
}

func numbers(option, list string, lo int) (all []int) {
	for _, word := range split(list) {
		n, err := strconv.Atoi(word)
		if err != nil || n < lo {
			fmt.Fprintf(os.Stderr, "cluster: %s: %s\n", option, word)
			os.Exit(2)
		}
		all = append(all, n)
	}
	return all
}

func split(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

func run(o options) error {
	base, err := os.MkdirTemp(o.dir, "redoubt-cluster-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(base)
	groups := map[string]contender{}
	for _, name := range names(o) {
		c, err := form(o, name, base)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		defer c.kill()
		if err := c.fill(o.keys); err != nil {
			return fmt.Errorf("%s: fill: %w", name, err)
		}
		groups[name] = c
	}
	fmt.Printf("three nodes each, %d keys of %d bytes, values of %d, %d runs of %s in turn, medians, load %s\n\n",
		o.keys, keyBytes, valueBytes, o.runs, o.seconds, loadAverage())
	fmt.Printf("%s\n\n", o.describeClients())
	header(o)
	for _, test := range o.tests {
		for _, where := range o.where {
			for _, clients := range o.clients {
				for _, conns := range o.conns {
					if err := row(o, groups, test, where, job{write: test == "write", event: test == "event", clients: clients,
						conns: conns}); err != nil {
						return err
					}
				}
			}
		}
	}
	fmt.Printf("\nload at the end %s\n", loadAverage())
	return nil
}

// describeClients describes the clients, because the CPU time that they use is not available to the
// nodes.
func (o options) describeClients() string {
	says := "Clients of Redis' protocol: " + map[string]string{
		byRing: "one thread for all, by io_uring.", byThread: "one thread for all.", byGoroutines: "a goroutine each.",
	}[o.generator]
	if !slices.Contains(o.against, "etcd") && !o.asEtcd {
		return says
	}
	library := map[string]string{"own": "etcd's own client library for Go", "raw": "gRPC with etcd's messages and nothing in between"}
	if o.asEtcd {
		return "Clients of this server and of etcd: " + library[o.etcd] + "."
	}
	return fmt.Sprintf("%s Of etcd: %s.", says, library[o.etcd])
}

// names returns the contenders, redoubt first.
func names(o options) []string { return append([]string{"redoubt"}, o.against...) }

func form(o options, name, base string) (contender, error) {
	name, build, another := strings.Cut(name, "=")
	if another {
		o.binary, o.profile = build, ""
	}
	switch name {
	case "redoubt":
		return formRedoubt(o, base)
	case "redis":
		return formRedis(base)
	case "etcd":
		return formEtcd(o, base)
	}
	return nil, fmt.Errorf("is none of redoubt, etcd, redis")
}

// row measures one kind of request for all contenders in turn: A B C A B C.
func row(o options, groups map[string]contender, test, where string, j job) error {
	j.keys, j.generator, j.seconds = o.keys, o.generator, o.seconds
	got := map[string][]result{}
	for range o.runs {
		for _, name := range names(o) {
			c, leader := groups[name], where == "leader"
			if !c.serves(j.write, leader) {
				continue
			}
			var err error
			if j.addr, err = c.addr(leader); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			time.Sleep(settleTime)
			before := load.CPUSeconds(c.pids()...)
			r, err := c.run(j)
			if err != nil {
				return fmt.Errorf("%s, %s on the %s, %d clients: %w", name, test, where, j.clients, err)
			}
			r.Nodes = load.CPUSeconds(c.pids()...) - before
			got[name] = append(got[name], r)
		}
	}
	show(o, got, test, where, j)
	return nil
}

func header(o options) {
	all := names(o)
	fmt.Printf("| test | node | clients | connections | %s/s | %s | p50 ms | p99 ms | processor us a request, nodes + clients |\n",
		strings.Join(all, "/s | "), strings.Join(ratios(o), " | "))
	fmt.Println("|" + strings.Repeat("---|", 7+len(all)+len(o.against)))
}

func ratios(o options) (list []string) {
	for _, name := range o.against {
		list = append(list, "to "+name)
	}
	if len(list) == 0 {
		list = []string{""}
	}
	return list
}

// show prints a row of the table, with a dash for what was not measured.
func show(o options, got map[string][]result, test, where string, j job) {
	conns := "one each"
	if j.conns > 0 {
		conns = strconv.Itoa(j.conns)
	}
	ours := median(got["redoubt"])
	var rates, to, p50, p99, cost, failed []string
	for _, name := range names(o) {
		if len(got[name]) == 0 {
			rates, to, p50, p99, cost = append(rates, "-"), append(to, "-"), append(p50, "-"), append(p99, "-"), append(cost, "-")
			continue
		}
		m := median(got[name])
		rates = append(rates, fmt.Sprintf("%.0f", m.perSecond()))
		to = append(to, fmt.Sprintf("%.2f", ours.perSecond()/m.perSecond()))
		p50 = append(p50, fmt.Sprintf("%.2f", m.P50))
		p99 = append(p99, fmt.Sprintf("%.2f", m.P99))
		cost = append(cost, fmt.Sprintf("%.0f+%.0f", 1e6*m.Nodes/float64(m.Requests), 1e6*m.Clients/float64(m.Requests)))
		for _, r := range got[name] {
			if r.Failed > 0 {
				failed = append(failed, fmt.Sprintf("%s refused %d of %d requests of a run: %s (%s on the %s, %d clients, %.1f s)",
					name, r.Failed, r.Failed+r.Requests, r.Why, test, where, j.clients, r.Seconds))
			}
		}
	}
	to = to[1:]
	if len(to) == 0 {
		to = []string{""}
	}
	fmt.Printf("| %s | %s | %d | %s | %s | %s | %s | %s | %s |\n", test, where, j.clients, conns, strings.Join(rates, " | "),
		strings.Join(to, " | "),
		strings.Join(p50, " / "), strings.Join(p99, " / "), strings.Join(cost, " / "))
	for _, line := range failed {
		fmt.Fprintln(os.Stderr, line)
	}
}

// median returns the median of the rates, and the other values of that run.
func median(r []result) result {
	if len(r) == 0 {
		return result{}
	}
	s := slices.Clone(r)
	slices.SortFunc(s, func(a, b result) int {
		if a.perSecond() < b.perSecond() {
			return -1
		}
		return 1
	})
	return s[len(s)/2]
}
