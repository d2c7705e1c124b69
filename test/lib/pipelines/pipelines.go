// Package pipelines is a plain client that sends random pipelines over many slots, and checks that
// no write is lost, doubled or reordered within its key. It starts no goroutine.
package pipelines

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	requestsMax     = 16  // commands and transactions in a pipeline
	journalBytesMax = 500 // a longer one is replaced by a new key
)

type outcome int

const (
	done    outcome = iota + 1
	refused         // it has had no effect, and will have none
	unknown
)

// Options describe a client.
type Options struct {
	Address  func() string
	Prefix   string   // of its keys, which nobody else may write
	Tags     []string // each gets a register and a journal; with "" they are in any slots
	Random   *rand.Rand
	ReplyMax time.Duration // a longer wait for one reply is a violation
}

// Client has one connection at a time.
type Client struct {
	o                   Options
	conn                *wire.Conn
	registers, journals []*keyModel
	serial              int // of the last word or key

	// These describe the current pipeline.
	transcript []string
	violation  error
	hasFailed  bool
}

type command struct {
	args []string
	keys []*keyModel
	word string // that it writes
}

// New returns a client that has not connected yet.
func New(o Options) *Client {
	c := &Client{o: o}
	c.UseNewKeys()
	return c
}

// UseNewKeys is for a test that has discarded acknowledged writes on purpose.
func (c *Client) UseNewKeys() {
	c.registers, c.journals = nil, nil
	for _, tag := range c.o.Tags {
		c.registers, c.journals = append(c.registers, c.newKey(tag, false)), append(c.journals, c.newKey(tag, true))
	}
}

// Close closes the connection. The next pipeline opens another.
func (c *Client) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// Send sends one random pipeline. With split, its commands and transactions span slots. ok reports
// whether all of it has succeeded, and violation is a reply that no fault explains.
func (c *Client) Send(split bool) (ok bool, violation error) {
	for i, k := range c.journals {
		if len(k.value) > journalBytesMax && len(k.acknowledged) == 0 {
			c.journals[i] = c.newKey(c.o.Tags[i], true)
		}
	}
	requests := make([][]command, 1+c.o.Random.IntN(requestsMax))
	for i := range requests {
		requests[i] = []command{c.newCommand(split)}
		if split && c.o.Random.IntN(5) == 0 {
			requests[i] = c.newTransaction()
		}
	}
	return c.exchange(requests)
}

// ReadAll is like Send, for a pipeline that reads each key.
func (c *Client) ReadAll() (ok bool, violation error) {
	var requests [][]command
	for _, k := range slices.Concat(c.registers, c.journals) {
		requests = append(requests, []command{{args: []string{"GET", k.name}, keys: []*keyModel{k}}})
	}
	return c.exchange(requests)
}

func (c *Client) newWord() string {
	c.serial++
	return strconv.Itoa(c.serial)
}

func (c *Client) newKey(tag string, isJournal bool) *keyModel {
	return &keyModel{name: tag + c.o.Prefix + ":" + c.newWord(), isJournal: isJournal}
}

// newTransaction returns three commands that shards accept as a block: all its writes have one key,
// or it has no APPEND and changes no key that it has read.
func (c *Client) newTransaction() []command {
	for {
		commands := []command{c.newCommand(true), c.newCommand(true), c.newCommand(true)}
		read, written, isRepeatable := map[*keyModel]bool{}, map[*keyModel]bool{}, true
		for _, cmd := range commands {
			for _, k := range cmd.keys {
				if strings.HasSuffix(cmd.args[0], "GET") {
					read[k] = true
					continue
				}
				written[k] = true
				isRepeatable = isRepeatable && !k.isJournal && !read[k]
			}
		}
		if isRepeatable || len(written) == 1 {
			return commands
		}
	}
}

func (c *Client) newCommand(split bool) (cmd command) {
	name, from, count := "GET", slices.Concat(c.registers, c.journals), 1
	var value []string
	switch c.o.Random.IntN(8) {
	case 0, 1:
		cmd.word = c.newWord()
		name, from, value = "APPEND", c.journals, []string{cmd.word + " "}
	case 2, 3:
		cmd.word = c.newWord()
		name, from, value = "SET", c.registers, []string{cmd.word}
	case 4:
		name, from = "DEL", c.registers
	}
	if split && name != "APPEND" && c.o.Random.IntN(2) == 0 {
		if count += c.o.Random.IntN(len(from)); name != "DEL" {
			name = "M" + name
		}
	}
	cmd.args = []string{name}
	for _, i := range c.o.Random.Perm(len(from))[:count] {
		cmd.args, cmd.keys = append(append(cmd.args, from[i].name), value...), append(cmd.keys, from[i])
	}
	return cmd
}

// exchange sends requests at once. One with several commands is a transaction.
func (c *Client) exchange(requests [][]command) (ok bool, violation error) {
	if c.conn == nil {
		conn, err := wire.Dial(c.o.Address(), time.Second)
		if err != nil {
			return false, nil
		}
		c.conn = conn
	}
	c.transcript, c.violation, c.hasFailed = nil, nil, false
	for _, commands := range requests {
		if len(commands) == 1 {
			c.conn.Append(commands[0].args...)
			continue
		}
		c.conn.Append("MULTI")
		for _, cmd := range commands {
			c.conn.Append(cmd.args...)
		}
		c.conn.Append("EXEC")
	}
	if c.conn.Deadline(time.Now().Add(c.o.ReplyMax)); c.conn.Flush() != nil {
		c.Close()
	}
	for n, commands := range requests {
		for i, reply := range c.repliesTo(commands) {
			c.transcript = append(c.transcript, fmt.Sprintf("%d: %q = %.200s", n, commands[i].args, reply))
			c.check(commands[i], reply)
		}
	}
	if c.violation != nil {
		return false, fmt.Errorf("%w\nin this pipeline at %s:\n%s", c.violation, c.o.Address(), strings.Join(c.transcript, "\n"))
	}
	return !c.hasFailed, nil
}

// repliesTo returns one reply for each command of a request.
func (c *Client) repliesTo(commands []command) (replies []wire.Reply) {
	first := c.read()
	if len(commands) == 1 {
		return []wire.Reply{first}
	}
	for range commands {
		replies = append(replies, c.read())
	}
	switch exec := c.read(); {
	case first.Err() != nil: // without MULTI, they have run one by one
		return replies
	case len(exec.Elems) == len(commands):
		return exec.Elems
	default:
		for _, queued := range replies {
			c.outcomeOf(queued)
		}
		return slices.Repeat([]wire.Reply{exec}, len(commands))
	}
}

func (c *Client) read() wire.Reply {
	if c.conn != nil {
		deadline := time.Now().Add(c.o.ReplyMax)
		c.conn.Deadline(deadline)
		reply, err := c.conn.Read()
		if err == nil {
			return reply
		}
		if c.Close(); !time.Now().Before(deadline) {
			c.report(errors.New("no reply after " + c.o.ReplyMax.String()))
		}
	}
	return wire.Reply{Kind: '-', Text: "TIMEOUT the connection is lost"}
}

func (c *Client) check(cmd command, reply wire.Reply) {
	o, values := c.outcomeOf(reply), []wire.Reply{reply}
	kind := map[string]byte{"GET": '$', "MGET": '*', "SET": '+', "MSET": '+', "DEL": ':', "APPEND": ':'}[cmd.args[0]]
	if kind == '*' {
		values = reply.Elems
	}
	if o == done && (reply.Kind != kind || kind == '*' && len(values) != len(cmd.keys)) {
		c.report(fmt.Errorf("%q has the reply of another command: %s", cmd.args, reply))
		return
	}
	for i, k := range cmd.keys {
		if !strings.HasSuffix(cmd.args[0], "GET") {
			k.write(cmd.word, o)
		} else if o == done {
			c.report(k.read(values[i].Text))
		}
	}
}

// outcomeOf holds the server to each promise that a command was not applied.
func (c *Client) outcomeOf(reply wire.Reply) outcome {
	if reply.Err() == nil {
		return done
	}
	c.hasFailed = true
	switch code, _, _ := strings.Cut(reply.Text, " "); code {
	case "NOQUORUM", "LOADING", "BUSY", "TRYAGAIN", "EXECABORT":
		return refused
	case "CLUSTERDOWN", "NOSPACE":
		if strings.Contains(reply.Text, "the command was not applied") {
			return refused
		}
	case "TIMEOUT", "APPLIED":
	default:
		if !strings.Contains(reply.Text, "a shard has discarded its part") {
			c.report(errors.New("no fault explains " + reply.Text))
		}
	}
	return unknown
}

// report keeps the first violation.
func (c *Client) report(err error) {
	if c.violation == nil {
		c.violation = err
	}
}
