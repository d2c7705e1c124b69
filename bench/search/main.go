// Command search measures FT.SEARCH with and without its index, next to Kvrocks, the vector sets of
// Redis 8, and RediSearch 1.2. Times are the server's CPU time per request, from /proc, so it needs
// Linux. A comparison is left out if its peer is not named.
//
//	go run ./bench/search -parts walk,filter -kvrocks /path/to/kvrocks
//	go run ./bench/search -parts vectors -redis8 /path/to/redis-server
//	go run ./bench/search -parts words -redisearch /usr/lib/redis/modules/redisearch.so
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/test/process"
)

// bench is one run.
type bench struct {
	binary, dir, profiles       string
	kvrocks, redis8, redisearch string
	documents                   int

	words   []string
	servers []*server // that are running
}

type part struct {
	name string
	run  func(*bench)
}

func parts() []part {
	return []part{
		{"walk", (*bench).walk}, {"filter", (*bench).filter}, {"vectors", (*bench).vectors}, {"words", (*bench).englishWords},
		{"writes", (*bench).writes}, {"waits", (*bench).waits},
	}
}

func main() {
	var b bench
	var all []string
	for _, p := range parts() {
		all = append(all, p.name)
	}
	names := flag.String("parts", strings.Join(all, ","), "parts to run")
	flag.StringVar(&b.binary, "binary", "", "the program; by default it is built")
	flag.StringVar(&b.dir, "dir", os.TempDir(), "folder on the disk to use")
	flag.StringVar(&b.profiles, "profiles", "", "folder for a CPU profile of each measurement")
	flag.StringVar(&b.kvrocks, "kvrocks", "", "the program of Kvrocks")
	flag.StringVar(&b.redis8, "redis8", "", "a redis-server that has vector sets")
	flag.StringVar(&b.redisearch, "redisearch", "", "the module of RediSearch 1.2, for the installed redis-server")
	flag.IntVar(&b.documents, "documents", 100_000, "number of documents; the part walk has a tenth")
	flag.Parse()
	if err := b.run(strings.Split(*names, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "search:", err)
		os.Exit(1)
	}
}

// failure is the panic with which must ends the run.
type failure struct{ error }

func must(err error) {
	if err != nil {
		panic(failure{err})
	}
}

func (b *bench) run(names []string) (err error) {
	if b.dir, err = os.MkdirTemp(b.dir, "bench-search-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	defer func() {
		b.stopServers()
		switch reason := recover().(type) {
		case nil:
		case failure:
			err = reason.error
		default:
			panic(reason)
		}
	}()
	if b.binary == "" {
		b.binary, err = process.Build(b.dir)
		must(err)
	}
	b.words = englishText(b.documents * wordsPerDocument)
	printRow("", "Redoubt", "compared with")
	printRow("---", "---", "---")
	for _, name := range names {
		i := slices.IndexFunc(parts(), func(p part) bool { return p.name == name })
		if i < 0 {
			return fmt.Errorf("there is no part %q", name)
		}
		parts()[i].run(b)
		b.stopServers()
	}
	return nil
}

func printRow(name, ours, other string) { fmt.Printf("| %-52s | %-22s | %s\n", name, ours, other) }

func millis(seconds float64) string { return fmt.Sprintf("%.3g ms", seconds*1000) }
