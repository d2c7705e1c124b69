package shards

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// simKeys get tokens appended. Their slots are those that move.
var simKeys = []string{"a", "b", "c"}

// simClients is what all clients have seen.
type simClients struct {
	ledger     *simulate.Ledger
	list       []*simClient
	markers    []*simMarker // whose SET was acknowledged
	lastMarker int

	wantsLargeWrite bool // during the next move of key a
}

// simMarker is a key that is set once, and perhaps deleted once.
type simMarker struct {
	key                     string
	mayBeDeleted, isDeleted bool
}

// simClient is a connection to a node that forwards its commands.
type simClient struct {
	*simProcess
	name        string
	sources     map[uint64]simSource // by shard
	mapVersion  uint64               // when it has connected
	isBusy      bool
	seenLengths map[string]int // of its READONLY reads
}

func (p *simProcess) newClient(name string) *simClient {
	return &simClient{simProcess: p, name: name, sources: map[uint64]simSource{}, mapVersion: p.cluster.Owners(nil).Version,
		seenLengths: map[string]int{}}
}

// idleClient returns a client without a request in progress, or nil.
func (s *simCluster) idleClient() *simClient {
	i := s.Rand.IntN(len(s.clients.list))
	c := s.clients.list[i]
	if c == nil || c.isDead() {
		c = simulate.Pick(s.Run, s.nodes...).process.newClient(fmt.Sprint("client ", i))
		s.clients.list[i] = c
	}
	if c.isBusy || c.isDead() {
		return nil
	}
	return c
}

// send calls refused for an error that says that nothing was applied, and neither function for an
// unknown outcome.
func (c *simClient) send(e simMode, words []string, done func(reply []byte), refused func()) {
	c.isBusy = true
	var reply []byte
	c.spawn(c.name, func() { reply = c.forward(e, 0, simulate.Args(words...)).Encode(resp.RESP2) }, func() {
		c.isBusy = false
		reply = bytes.TrimPrefix(reply, []byte("*1\r\n"))
		head, _, _ := strings.Cut(string(reply), "\r\n")
		c.Notef("%s at %s: %s, READONLY %v: %.40s", c.name, c.address, words, e.isStale, head)
		switch code, _, _ := strings.Cut(head, " "); {
		case head[0] != '-':
			done(reply)
		case slices.Contains([]string{"-NOQUORUM", "-CLUSTERDOWN", "-TRYAGAIN"}, code):
			refused()
		case code != "-TIMEOUT" && code != "-APPLIED":
			c.Failf("%s gets %q", c.name, reply)
		}
	})
}

// writeManyKeys commits a write that a move copies in several pieces, and one for the next page.
func (s *simShard) writeManyKeys() {
	s.setMarkers("{a}many", 1100)
	s.setMarkers("{a}next", 2)
}

// setMarkers sets at least two keys with one write, if the shard serves them.
func (s *simShard) setMarkers(prefix string, count int) {
	words := []string{"MSET"}
	for i := range count {
		words = append(words, fmt.Sprint(prefix, i), "x")
	}
	s.commit(sm.AppendCommand(nil, 0, simulate.Args(words...)), s.members[0], func(reply []byte) {
		if reply[0] == '+' {
			s.clients.markers = append(s.clients.markers, &simMarker{key: words[1]}, &simMarker{key: words[len(words)-2]})
		}
	})
}

func ignore() {}

func (c *simClient) sendRandom() {
	key, markers := simulate.Pick(c.Run, simKeys...), c.clients.markers
	switch n := c.Rand.IntN(12); {
	case n < 5:
		c.appendToken(key, ignore)
	case n < 7:
		c.readTokens(key, ignore)
	case n < 10:
		c.readStale(key)
	case n == 10 || len(markers) == 0:
		c.clients.lastMarker++
		m := &simMarker{key: fmt.Sprintf("{%s}%d", key, c.clients.lastMarker)}
		c.send(simMode{}, []string{"SET", m.key, "x"}, func([]byte) { c.clients.markers = append(c.clients.markers, m) }, ignore)
	default:
		m := simulate.Pick(c.Run, markers...)
		m.mayBeDeleted = true
		c.send(simMode{}, []string{"DEL", m.key}, func([]byte) { m.isDeleted = true }, ignore)
	}
}

func (c *simClient) appendToken(key string, acknowledged func()) {
	call := c.clients.ledger.BeginWrite(key)
	c.send(simMode{isTransaction: c.OneIn(4)}, []string{"APPEND", key, call.Token}, func(reply []byte) {
		var length int
		_, err := fmt.Sscanf(string(reply), ":%d", &length)
		c.Must(err)
		call.Appended(length)
		acknowledged()
	}, call.Refused)
}

func (c *simClient) readTokens(key string, answered func()) {
	call := c.clients.ledger.BeginRead(key)
	c.send(simMode{}, []string{"GET", key}, func(reply []byte) {
		call.Read(simulate.BulkOf(reply))
		answered()
	}, ignore)
}

func (c *simClient) readStale(key string) {
	c.send(simMode{isStale: true}, []string{"GET", key}, func(reply []byte) {
		length := len(simulate.BulkOf(reply))
		if length < c.seenLengths[key] {
			c.Failf("the READONLY reads of %s go back from %d bytes of key %s to %d", c.name, c.seenLengths[key], key, length)
		}
		c.seenLengths[key] = length
	}, ignore)
}
