package leaving

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	seed      = flag.Uint64("seed", seeding.Or(1), "of the pipelines")
	all       = flag.Bool("all", false, "try each length of a pipeline in each case, instead of one of them")
	program   = flag.String("binary", "", `another server, or "redis"; built by default`)
	writeWait = flag.Duration("wait", patience, "after which a write counts as lost")
)

const (
	patience    = 20 * time.Second
	largeBytes  = 200_000
	casesAtOnce = 4
)

var (
	endings  = []string{"close", "half-close", "QUIT", "reset"}
	readings = []string{"read", "read slowly", "unread", "turned off"}
	// 65 is just beyond the first pipeline window. The longest takes most of the time.
	lengths = []int{1, 2, 65, 400, 1, 2, 65, 400, 1, 2, 65, 10_000}
)

func TestMain(m *testing.M) { os.Exit(process.Run(m)) }

// visit is what one client does.
type visit struct {
	transport, ending, reading string
	writeCount, replyBytes     int
	seed                       uint64
}

func (v visit) String() string {
	return fmt.Sprintf("%s, %d writes, reads of %d bytes, replies %s, %s", v.transport, v.writeCount, v.replyBytes, v.reading, v.ending)
}

func visits(random *rand.Rand) (list []visit) {
	for _, transport := range transports {
		for _, ending := range endings {
			for _, reading := range readings {
				for _, replyBytes := range []int{1, largeBytes/4 + random.IntN(largeBytes*3/4)} {
					counts := []int{lengths[random.IntN(len(lengths))]}
					if *all {
						counts = []int{1, 2, 65, 400, 10_000}
					}
					for _, n := range counts {
						list = append(list, visit{transport, ending, reading, n, replyBytes, random.Uint64()})
					}
				}
			}
		}
	}
	// The last piece of a reply may or may not fit into the socket.
	for size := 60_000; size < 90_000; size += 1500 {
		list = append(list, visit{"TLS 1.3", "QUIT", "read slowly", 0, size, 0}, visit{"TLS 1.2", "half-close", "read slowly", 0, size, 0})
	}
	return list
}

func TestLeavingClients(t *testing.T) {
	if *program == "redis" {
		visitAll(t, startSingleNode(t, process.MustResolve(t, "redis")), 0)
		return
	}
	binary := *program
	if binary == "" {
		binary = process.MustBuild(t)
	}
	for i, name := range []string{"single node", "follower", "single node without io_uring", "follower without io_uring"} {
		t.Run(name, func(t *testing.T) {
			if t.Parallel(); strings.HasSuffix(name, "io_uring") {
				forbidRing(t)
			}
			if strings.HasPrefix(name, "follower") {
				visitAll(t, startFollower(t, binary), i)
			} else {
				visitAll(t, startSingleNode(t, process.Command(binary)), i)
			}
		})
	}
}

func visitAll(t *testing.T, g *target, stream int) {
	admin := wire.MustDial(t, g.address)
	admin.MustDo(t, "SET", "large", strings.Repeat("x", largeBytes))
	var running sync.WaitGroup
	slots := make(chan struct{}, casesAtOnce)
	for i, v := range visits(rand.New(rand.NewPCG(*seed, uint64(stream)))) {
		slots <- struct{}{}
		running.Go(func() {
			if err := v.run(g, "n"+strconv.Itoa(i)); err != nil {
				t.Errorf("%v: %v", v, err)
			}
			<-slots
		})
	}
	running.Wait()
	process.Eventually(t, func() error {
		if list := admin.MustDo(t, "CLIENT", "LIST", "TYPE", "normal").Text; strings.Contains(list, "name=visitor") {
			return fmt.Errorf("sessions have outlived their clients:\n%s", list)
		}
		return nil
	})
}

// pipeline returns the commands and their replies. A few reads make the writes after them wait.
func (v visit) pipeline(key string) (commands, replies []byte) {
	random := rand.New(rand.NewPCG(v.seed, 0))
	add := func(reply string, args ...string) {
		commands, replies = wire.AppendCommand(commands, args...), append(replies, reply+"\r\n"...)
	}
	read := func() {
		reply := fmt.Sprintf("$%d\r\n%s", v.replyBytes, strings.Repeat("x", v.replyBytes))
		add(reply, "GETRANGE", "large", "0", strconv.Itoa(v.replyBytes-1))
	}
	if v.reading == "turned off" {
		add("", "CLIENT", "REPLY", "OFF")
	}
	if v.writeCount > 1 {
		add("+OK", "CLIENT", "SETNAME", "visitor")
	}
	for i := range v.writeCount {
		if random.IntN(v.writeCount+1) < 2 && v.writeCount > 1 {
			read()
		}
		add(":"+strconv.Itoa(i+1), "INCR", key)
	}
	if v.writeCount == 0 || random.IntN(2) == 0 {
		read()
	}
	if v.ending == "QUIT" {
		add("+OK", "QUIT")
	}
	if v.reading == "turned off" {
		replies = nil
	}
	return commands, replies
}

func (v visit) run(g *target, key string) error {
	c, raw, err := g.dial(v.transport, v.reading == "read slowly")
	if err != nil {
		return err
	}
	defer raw.Close()
	_ = c.SetDeadline(time.Now().Add(patience))
	commands, want := v.pipeline(key)
	var got []byte
	receive := sync.OnceValue(func() (err error) {
		got, err = readAll(c, v.reading == "read slowly")
		return err
	})
	if strings.HasPrefix(v.reading, "read") {
		go receive()
	}
	if _, err := c.Write(commands); err != nil {
		return err
	}
	if err := cmp.Or(v.leave(c, raw), awaitWrites(g, key, v.writeCount)); err != nil || v.ending == "close" || v.ending == "reset" {
		return err
	}
	if err := receive(); err != nil || !bytes.Equal(got, want) {
		return fmt.Errorf("got %d bytes of replies, want %d; %v", len(got), len(want), err)
	}
	return nil
}

func (v visit) leave(c stream, raw socket) error {
	switch v.ending {
	case "half-close":
		return c.CloseWrite()
	case "close":
		defer c.Close()
		return awaitSent(raw)
	case "reset":
		if tcp, ok := raw.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0)
		}
		defer raw.Close()
		return awaitSent(raw)
	}
	return nil
}

func readAll(c net.Conn, isSlow bool) (got []byte, err error) {
	pace, buf := time.NewTicker(2*time.Millisecond), make([]byte, 16<<10)
	defer pace.Stop()
	for err == nil {
		if isSlow {
			<-pace.C
		}
		var n int
		n, err = c.Read(buf)
		got = append(got, buf[:n]...)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) { // Redis sends no close_notify
		err = nil
	}
	return got, err
}

func awaitWrites(g *target, key string, count int) error {
	c, err := wire.Dial(g.address, patience)
	if err != nil {
		return err
	}
	defer c.Close()
	return process.Until(*writeWait, func() error {
		r, err := c.Do("GET", key)
		if n, _ := strconv.Atoi(r.Text); err == nil && n != count {
			err = fmt.Errorf("%d writes were applied", n)
		}
		return err
	})
}
