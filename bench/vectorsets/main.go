// Command vectorsets compares vector sets with those of Redis 8: the rate of VADD, memory, and the
// time of VSIM. Both servers sync every write. It also measures how long searches delay another
// client.
//
//	go run ./bench/vectorsets -against /path/to/redis-server -members 50000
package main

import (
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	waitMax     = 10 * time.Minute
	pipelineLen = 100
	searches    = 40
	clockTick   = 10 * time.Millisecond // the unit of /proc/PID/stat
)

type bench struct {
	members, dim int
	quantization string
	effort       string
}

func main() {
	var b bench
	against := flag.String("against", "", "a redis-server of version 8; empty measures only Redoubt")
	binary := flag.String("binary", "", "the program to measure; empty builds it")
	flag.IntVar(&b.members, "members", 50_000, "members of the set")
	flag.IntVar(&b.dim, "dim", 384, "dimensions")
	flag.StringVar(&b.quantization, "quantization", "Q8", "Q8, NOQUANT or BIN")
	flag.StringVar(&b.effort, "effort", "200", "EF of VADD; a low one lets Redis build a large set quickly, in the same memory")
	flag.Parse()
	if err := b.run(*binary, *against); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (b *bench) run(binary, against string) error {
	dir, err := os.MkdirTemp("", "bench-vectorsets-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if binary == "" {
		if binary, err = process.Build(dir); err != nil {
			return err
		}
	}
	fmt.Printf("%d members, %d dimensions, %s\n", b.members, b.dim, b.quantization)
	if err = b.measure("Redoubt", binary, dir); err != nil || against == "" {
		return err
	}
	return b.measure("Redis", against+" --save '' --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0", dir)
}

func (b *bench) measure(name, command, dir string) error {
	srv, err := process.Serve(command+" --port {port} --dir {dir} --bind 127.0.0.1", dir, waitMax)
	if err != nil {
		return err
	}
	defer srv.Kill()
	conn, err := wire.Dial(srv.Addr, waitMax)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Deadline(time.Now().Add(waitMax))
	rng := rand.New(rand.NewPCG(1, 2))
	emptyMB, cpu, began := residentMB(srv), cpuTime(srv), time.Now()
	if err := b.fill(conn, rng); err != nil {
		return err
	}
	rate, cpu := float64(b.members)/time.Since(began).Seconds(), cpuTime(srv)-cpu
	usage, err := conn.Do("MEMORY", "USAGE", "vectors")
	if err != nil {
		return err
	}
	fmt.Printf("%s\n  VADD: %.0f per second, %v of CPU each\n  memory: the key takes %d MB; resident %d MB, and %d MB when empty\n",
		name, rate, cpu/time.Duration(b.members), usage.Int>>20, residentMB(srv), emptyMB)
	for _, options := range []string{"TRUTH", "TRUTH FILTER .year==1984", "EF 100"} {
		if err := b.search(srv, conn, rng, options); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) vector(rng *rand.Rand) string {
	blob := make([]byte, 0, 4*b.dim)
	for range b.dim {
		blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(float32(rng.NormFloat64())))
	}
	return string(blob)
}

func (b *bench) fill(conn *wire.Conn, rng *rand.Rand) error {
	for from := 0; from < b.members; from += pipelineLen {
		n := min(pipelineLen, b.members-from)
		for i := from; i < from+n; i++ {
			conn.Append("VADD", "vectors", "FP32", b.vector(rng), "item:"+strconv.Itoa(i), b.quantization, "EF", b.effort,
				"SETATTR", fmt.Sprintf(`{"genre":"drama","year":%d}`, 1925+rng.IntN(100)))
		}
		if err := conn.Flush(); err != nil {
			return err
		}
		for range n {
			if r, err := conn.Read(); err != nil || r.Err() != nil {
				return errors.Join(err, r.Err())
			}
		}
	}
	return nil
}

// search measures VSIM alone, and then the longest SET of another client while it runs.
func (b *bench) search(srv *process.Server, conn *wire.Conn, rng *rand.Rand, options string) error {
	run := func() (err error) {
		for i := 0; i < searches && err == nil; i++ {
			_, err = conn.Do(append([]string{"VSIM", "vectors", "FP32", b.vector(rng)}, strings.Fields(options)...)...)
		}
		return err
	}
	cpu := cpuTime(srv)
	if err := run(); err != nil {
		return err
	}
	cpu = cpuTime(srv) - cpu
	other, err := wire.Dial(srv.Addr, waitMax)
	if err != nil {
		return err
	}
	defer other.Close()
	done, longest := make(chan error, 1), time.Duration(0)
	go func() { done <- run() }()
	for len(done) == 0 && err == nil {
		began := time.Now()
		_, err = other.Do("SET", "other", "1")
		longest = max(longest, time.Since(began))
	}
	fmt.Printf("  VSIM %s: %v of CPU each; another client waits at most %v\n", options, cpu/searches, longest.Round(time.Millisecond))
	return errors.Join(err, <-done)
}

// cpuTime includes threads that have ended, since Redis starts one for each search.
func cpuTime(srv *process.Server) time.Duration {
	const userField, systemField = 13, 14
	return time.Duration(procField(srv, "stat", userField)+procField(srv, "stat", systemField)) * clockTick
}

func residentMB(srv *process.Server) int { return procField(srv, "statm", 1) * os.Getpagesize() >> 20 }

// procField returns a number from a file in /proc, or 0 on a system without it.
func procField(srv *process.Server, file string, i int) (n int) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", srv.Pid, file))
	if fields := strings.Fields(string(text)); i < len(fields) {
		n, _ = strconv.Atoi(fields[i])
	}
	return n
}
