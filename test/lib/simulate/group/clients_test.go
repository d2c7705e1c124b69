package group

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simulate"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	clientCount = 3
	listCount   = 2
	idlePause   = 400 * time.Millisecond // the longest between two requests
	busyPause   = 8 * time.Millisecond
	lockTTL     = 2 * time.Second
	lockMargin  = 200 * time.Millisecond // by which the clocks of members may differ
)

// clients append to keys, read them and take a lock, at any member. operator.mu guards the fields.
type clients struct {
	o       *operator
	ledger  *simulate.Ledger
	running sync.WaitGroup
	wakeup  chan struct{}

	addresses   []string
	epoch       int  // part of the lock's name; a permitted loss begins another
	isChecking  bool // no write may be lost
	listEpoch   int  // the same for the ledger's keys, which stay through a resume
	hasLedger   bool
	isStopped   bool
	busyUntil   time.Duration
	holder      string // of the lock
	lockedUntil time.Duration
	watcher     watcher
}

func newClients(o *operator) *clients {
	return &clients{o: o, ledger: simulate.NewLedger(o.run), wakeup: make(chan struct{})}
}

func (c *clients) locked(f func()) {
	c.o.mu.Lock()
	defer c.o.mu.Unlock()
	f()
}

func (c *clients) start() {
	for i := range clientCount {
		c.running.Go(func() { c.work(rand.New(rand.NewPCG(c.o.run.Seed, uint64(1000+i)))) })
	}
	c.running.Go(func() { c.repeatWrites(rand.New(rand.NewPCG(c.o.run.Seed, 3000))) })
	c.running.Go(func() { c.watch(rand.New(rand.NewPCG(c.o.run.Seed, 2000))) })
}

func (c *clients) stop() {
	c.locked(func() { c.isStopped = true })
	c.hurry(0)
	c.o.world.Clients.Kill()
	c.running.Wait()
}

// hurry makes the clients send many requests for a while.
func (c *clients) hurry(d time.Duration) {
	c.locked(func() {
		c.busyUntil = c.o.world.Now() + d
		close(c.wakeup)
		c.wakeup = make(chan struct{})
	})
}

func (c *clients) setAddresses(machines []*machine) {
	c.locked(func() {
		c.addresses = nil
		for _, m := range machines {
			c.addresses = append(c.addresses, m.Address())
		}
	})
}

// expectLoss comes before a step that may lose writes or locks. checkLists judges the former.
func (c *clients) expectLoss() {
	c.locked(func() {
		c.isChecking = false
		c.epoch++
		c.ledger.Tolerate()
	})
}

// stopChecking comes before a step that evicts keys at any time, or goes back to earlier data.
func (c *clients) stopChecking() {
	c.locked(func() {
		c.isChecking = false
		c.hasLedger = false
		c.epoch++
		c.listEpoch++
		c.ledger.Forget()
	})
}

func (c *clients) checkAgain() {
	c.locked(func() {
		if !c.isChecking {
			c.isChecking, c.lockedUntil = true, 0
			c.epoch++
		}
		if !c.hasLedger {
			c.hasLedger = true
			c.listEpoch++
		}
	})
}

func (c *clients) listName(i int) string { return fmt.Sprint("list:", c.listEpoch, ":", i) }

// takeLosses reads the ledger's keys at all members, and returns what they have lost.
func (c *clients) takeLosses() (losses []simulate.Loss) {
	for _, m := range c.o.machines() {
		for i := 0; i < listCount && c.hasLedger; i++ {
			var call *simulate.Call
			c.locked(func() { call = c.ledger.BeginRead(c.listName(i)) })
			reply := c.o.mustPipeline(m, []string{"GET", call.Key})[0]
			c.locked(func() { call.Read([]byte(reply.Text)) })
		}
	}
	c.locked(func() { losses = c.ledger.TakeLosses() })
	return losses
}

func (c *clients) work(random *rand.Rand) {
	var conn *wire.Conn
	for {
		var address string
		var wakeup chan struct{}
		pause, isStopped := idlePause, false
		c.locked(func() {
			address, wakeup, isStopped = c.addresses[random.IntN(len(c.addresses))], c.wakeup, c.isStopped
			if c.o.world.Now() < c.busyUntil {
				pause = busyPause
			}
		})
		if isStopped {
			return
		}
		if conn == nil {
			conn, _ = c.o.connect(address) // it tries another member next
		}
		if conn != nil {
			err := c.request(conn, random)
			if err != nil || random.IntN(40) == 0 {
				leave(conn, err)
				conn = nil
			}
		}
		select {
		case <-time.After(time.Duration(random.Int64N(int64(pause)))):
		case <-wakeup:
		}
	}
}

// leave closes a connection, unless a reply is overdue: a cache might then evict the key.
// Only the repeater gives up in that way. See "Clients that leave" in docs/guarantees.md.
func leave(conn *wire.Conn, err error) {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		conn.Close()
	}
}

// request returns nil if the member has served it.
func (c *clients) request(conn *wire.Conn, random *rand.Rand) error {
	conn.Deadline(time.Now().Add([]time.Duration{time.Second, 12 * time.Second}[random.IntN(2)]))
	kind := random.IntN(8)
	if kind == 0 {
		return c.lock(conn, strconv.FormatUint(random.Uint64(), 16))
	}
	var call *simulate.Call
	var isChecked bool
	c.locked(func() {
		begin := c.ledger.BeginRead
		if kind > 3 {
			begin = c.ledger.BeginWrite
		}
		call = begin(c.listName(random.IntN(listCount)))
		isChecked = c.hasLedger
	})
	commands := [][]string{{"GET", call.Key}}
	switch write := []string{"APPEND", call.Key, call.Token}; kind {
	case 4:
		commands = [][]string{write}
	case 5:
		commands = [][]string{{"GET", call.Key}, write}
	case 6:
		commands = [][]string{{"MULTI"}, write, {"EXEC"}}
	case 7:
		commands = [][]string{{"EVAL", "return redis.call('APPEND', KEYS[1], ARGV[1])", "1", call.Key, call.Token}}
	}
	for _, args := range commands {
		conn.Append(args...)
	}
	var reply wire.Reply
	err := conn.Flush()
	for i := 0; i < len(commands) && err == nil; i++ {
		reply, err = conn.Read()
		if i == 0 && kind == 5 && isChecked && strings.Contains(","+reply.Text, ","+call.Token) {
			c.locked(func() {
				c.o.run.Failf("pipelined commands keep their order: a GET shows the later write %s", call.Token)
			})
		}
	}
	if len(reply.Elems) == 1 {
		reply = reply.Elems[0]
	}
	c.locked(func() {
		switch {
		case !isChecked || err != nil:
		case reply.Kind == ':':
			call.Appended(int(reply.Int))
		case reply.Kind == '$' && call.Token == "":
			call.Read([]byte(reply.Text))
		case call.Token != "" && saysNotApplied(reply):
			call.Refused()
		}
	})
	return cmp.Or(err, reply.Err())
}

// saysNotApplied is the table "Errors of a write" in docs/guarantees.md.
func saysNotApplied(reply wire.Reply) bool {
	code, _, _ := strings.Cut(reply.Text, " ")
	return reply.Err() != nil && strings.Contains(" NOQUORUM NOSPACE OOM BUSY LOADING EXECABORT ", " "+code+" ")
}

// lock takes the lock if it is free, holds it for a moment, and may leave it to expire.
func (c *clients) lock(conn *wire.Conn, token string) error {
	var epoch int
	c.locked(func() { epoch = c.epoch })
	name, sentAt := fmt.Sprint("lock:", epoch), c.o.world.Now()
	reply, err := conn.Do("SET", name, token, "NX", "PX", strconv.FormatInt(lockTTL.Milliseconds(), 10))
	if err != nil || reply.Nil {
		return err
	}
	c.locked(func() {
		now, until := c.o.world.Now(), sentAt+lockTTL-lockMargin
		if !c.isChecking || epoch != c.epoch || now >= until {
			return
		}
		if now < c.lockedUntil {
			c.o.run.Failf("a lock has one holder: %s gets %s, which %s holds for another %v", token, name, c.holder, c.lockedUntil-now)
		}
		c.holder, c.lockedUntil = token, until
	})
	if token < "8" {
		return nil
	}
	c.locked(func() {
		if c.holder == token {
			c.lockedUntil = 0
		}
	})
	_, err = conn.Do("DELIFEQ", name, token)
	return err
}
