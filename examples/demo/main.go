// Command demo runs a cache of three voters and a local member under a light load, and shows what
// a client notices when the leader is killed. Run it with `make demo`.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	program := flag.String("program", "./redoubt", "the server")
	dist := flag.String("dist", "dist", "the folder with cache.conf and local.conf")
	flag.Parse()
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE) // so that the nodes are stopped even if the output's reader is gone
	if err := run(ctx, *program, *dist, os.Stdin, os.Stdout); err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run kills the leader once for each line of the input, until the context ends.
func run(ctx context.Context, program, dist string, in io.Reader, out io.Writer) error {
	dir, err := os.MkdirTemp("", "redoubt-demo")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	g, err := newGroup(program, dist, dir)
	if err != nil {
		return err
	}
	defer g.kill()
	fmt.Fprintf(out, "Starting three voters and a local member in %s\n", dir)
	if err := g.start(ctx); err != nil {
		return err
	}
	app, err := newApplication(g.local.address())
	if err != nil {
		return err
	}
	defer app.conn.Close()
	fmt.Fprintf(out, "\n  Connect:  redis-cli -p %s\n  Console:  http://127.0.0.1:%s/console/\n", g.local.port, g.local.metricsPort)
	fmt.Fprintln(out, "\nA client reads and writes at the local member. It never retries or reconnects.")
	lines := make(chan error)
	go func() {
		for s := bufio.NewScanner(in); s.Scan(); {
			lines <- nil
		}
	}()
	for {
		fmt.Fprintln(out, "\nPress Enter to kill the leader, or Ctrl-C to stop and delete everything.")
		if _, err := app.runUntil(ctx, lines); err != nil {
			return err
		}
		done := make(chan error, 1)
		go func() {
			defer close(done)
			done <- failOver(ctx, g, out)
		}()
		seen, err := app.runUntil(ctx, done)
		if <-done; err != nil {
			return err
		}
		fmt.Fprintf(out, "The client's longest pause was %v. Of %d requests, %d failed. The counter is %d after %d acknowledged INCRs.\n",
			seen.pause.Round(time.Millisecond), seen.requests, seen.errors, app.counter, app.increments)
	}
}

// failOver kills the leader, and starts it again once the others have elected a new one.
func failOver(ctx context.Context, g *group, out io.Writer) error {
	old, err := g.leader(ctx)
	if err != nil {
		return err
	}
	old.kill()
	fmt.Fprintf(out, "Killed %s with SIGKILL.\n", old.name)
	next, err := g.leader(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s is the new leader. Starting %s again.\n", next.name, old.name)
	if err := old.start(); err != nil {
		return err
	}
	return old.waitUntilReady(ctx)
}
