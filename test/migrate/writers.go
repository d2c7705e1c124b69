// Package migrate moves a busy redis-server into a group of nodes, as its users would: the group
// replicates from it while clients keep writing, and then takes over. Meanwhile either side is
// killed repeatedly:
//
//	go test ./test/migrate                                  # some seconds
//	go test ./test/migrate -v -args -kills 30 -nodes 3      # either side, 30 times
package migrate

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	replyMax = 10 * time.Second
	pause    = 20 * time.Millisecond // between two attempts to connect
)

// writer counts with commands that show at once if one of them is applied twice, left out, or out
// of order:
//
//	INCR c:1; RPUSH l:1 n; MULTI, INCR left:1, INCR right:1, EXEC; SET s:1 n EX 1000; SETRANGE, ZINCRBY, HINCRBY ...
type writer struct {
	id    string
	acked int // rounds that the server has acknowledged
}

// round is what a writer does, n times. The first command tells how often it was done.
func (w *writer) round(n int) [][]string {
	text := strconv.Itoa(n)
	return [][]string{
		{"MULTI"},
		{"INCR", "c:" + w.id}, {"RPUSH", "l:" + w.id, text}, {"SELECT", "1"}, {"HINCRBY", "h:" + w.id, "f", "1"},
		{"ZINCRBY", "z:" + w.id, "1", "m"}, {"SELECT", "0"},
		{"SET", "s:" + w.id, text, "EX", "1000"}, {"SET", "s:" + w.id + ":" + strconv.Itoa(n%50), text, "PX", "50"},
		{"APPEND", "a:" + w.id, "x"},
		{"EXEC"},
	}
}

// run writes until stop is closed, over as many connections as that takes.
func (w *writer) run(address string, total *atomic.Int64, stop <-chan struct{}) error {
	for {
		select {
		case <-stop:
			return nil
		default:
		}
		err := w.write(address, total, stop)
		var wrong errLost
		if errors.As(err, &wrong) {
			return err
		}
		time.Sleep(pause) // the server is restarting
	}
}

// errLost means that a server does not have what it acknowledged.
type errLost struct{ error }

func (w *writer) write(address string, total *atomic.Int64, stop <-chan struct{}) error {
	c, err := wire.Dial(address, replyMax)
	if err != nil {
		return err
	}
	defer c.Close()
	r, err := c.Do("GET", "c:"+w.id)
	if err != nil {
		return err
	}
	done, _ := strconv.Atoi(r.Text)
	if done < w.acked || done > w.acked+1 {
		return errLost{fmt.Errorf("writer %s has had %d rounds acknowledged, and the server has %d", w.id, w.acked, done)}
	}
	for w.acked = done; ; w.acked++ {
		select {
		case <-stop:
			return nil
		default:
		}
		round := w.round(w.acked + 1)
		for _, args := range round {
			c.Append(args...)
		}
		if err := c.Flush(); err != nil {
			return err
		}
		for range round {
			r, err := c.Read()
			if err = errors.Join(err, r.Err()); err != nil {
				return err
			}
		}
		total.Add(1)
	}
}

// writers are all of them.
type writers struct {
	list  []*writer
	total atomic.Int64 // rounds acknowledged
	stop  chan struct{}
	done  sync.WaitGroup
	mu    sync.Mutex
	errs  []error
}

func startWriters(n int, address string) *writers {
	all := &writers{stop: make(chan struct{})}
	for i := range n {
		w := &writer{id: strconv.Itoa(i)}
		all.list = append(all.list, w)
		all.done.Go(func() {
			if err := w.run(address, &all.total, all.stop); err != nil {
				all.mu.Lock()
				defer all.mu.Unlock()
				all.errs = append(all.errs, err)
			}
		})
	}
	return all
}

// err returns the errors that the writers have found so far. A writer exits after an error.
func (all *writers) err() error {
	all.mu.Lock()
	defer all.mu.Unlock()
	return errors.Join(all.errs...)
}

// stopAndWait stops the writers and returns the errors that they found.
func (all *writers) stopAndWait() error {
	close(all.stop)
	all.done.Wait()
	return all.err()
}

// check compares what a server has with what was acknowledged.
func (w *writer) check(c *wire.Conn) error {
	n := strconv.Itoa(w.acked)
	for _, ask := range []struct {
		want string
		args []string
	}{
		{n, []string{"GET", "c:" + w.id}}, {n, []string{"GET", "s:" + w.id}}, {n, []string{"STRLEN", "a:" + w.id}}, {n, []string{
			"LLEN", "l:" + w.id,
		}},
		{n, []string{"LINDEX", "l:" + w.id, "-1"}}, {"OK", []string{"SELECT", "1"}}, {n, []string{"HGET", "h:" + w.id, "f"}}, {n, []string{
			"ZSCORE", "z:" + w.id, "m",
		}},
		{"OK", []string{"SELECT", "0"}},
	} {
		r, err := c.Do(ask.args...)
		if err != nil {
			return err
		}
		if r.Text != ask.want && !(r.Kind == ':' && r.String() == "(integer) "+ask.want) {
			return fmt.Errorf("%v = %s, want %s", ask.args, r, ask.want)
		}
	}
	list, err := c.Do("LRANGE", "l:"+w.id, "0", "-1")
	if err != nil {
		return err
	}
	for i, e := range list.Elems {
		if e.Text != strconv.Itoa(i+1) {
			return fmt.Errorf("element %d of l:%s is %s", i+1, w.id, e)
		}
	}
	return nil
}
