package bigkeys

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// A neighbour is a client that sends SET and GET in turn. It is a process of its own, so that the
// test's work on large requests and replies does not delay it. One line on its input begins a
// measurement, and the next ends it. It answers each with a line.

// neighbourOf names the variable that makes the test program a neighbour. Its value is the server's
// address.
const neighbourOf = "BIGKEYS_NEIGHBOUR_OF"

func TestMain(m *testing.M) {
	addr := os.Getenv(neighbourOf)
	if addr == "" {
		os.Exit(m.Run())
	}
	if err := beNeighbour(addr); err != nil {
		fmt.Fprintln(os.Stderr, "neighbour:", err)
		os.Exit(1)
	}
}

func beNeighbour(addr string) error {
	c, err := wire.Dial(addr, startMax)
	if err != nil {
		return err
	}
	lines := make(chan struct{})
	go func() {
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
			lines <- struct{}{}
		}
		close(lines)
	}()
	for range lines {
		fmt.Println(0, 0, 0)
		w, err := askUntil(c, lines)
		if err != nil {
			return err
		}
		fmt.Println(int64(w.p99), int64(w.worst), w.refused)
	}
	return nil
}

func askUntil(c *wire.Conn, end <-chan struct{}) (w waits, err error) {
	var took latencies
	for n := 0; ; n++ {
		key := "neighbour:" + strconv.Itoa(n%1000)
		for _, args := range [][]string{{"SET", key, "value"}, {"GET", key}} {
			began := time.Now()
			c.Deadline(began.Add(replyMax))
			if r, err := c.Do(args...); r.Err() != nil {
				w.refused++
			} else if err != nil {
				return w, err
			}
			took = append(took, time.Since(began))
		}
		select {
		case <-end:
			slices.Sort(took)
			w.p99, w.worst = took.at(0.99), took.at(1)
			return w, nil
		default:
		}
	}
}

// waits are what a neighbour has measured.
type waits struct {
	p99, worst time.Duration
	refused    int // replies that were errors
}

type neighbour struct {
	t   *testing.T
	in  io.Writer
	out *bufio.Reader
}

func newNeighbour(t *testing.T, addr string) *neighbour {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), neighbourOf+"="+addr), os.Stderr
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context has killed it
	return &neighbour{t, in, bufio.NewReader(out)}
}

// toggle begins a measurement, or ends it and returns its result.
func (n *neighbour) toggle() (w waits) {
	_, err := fmt.Fprintln(n.in)
	must(n.t, err)
	_, err = fmt.Fscanln(n.out, &w.p99, &w.worst, &w.refused)
	must(n.t, err)
	return w
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
