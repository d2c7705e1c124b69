package group

import (
	"maps"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// watcher is a client that looks at nodes in the middle of a step, when they start, wait or resume.
// It tries logins that must not work, and reads the keys of the model. operator.mu guards it.
type watcher struct {
	needsLogin bool
	revoked    [][2]string    // users and passwords
	values     map[key]string // nil while the operator changes them
	generation int            // of values
	surprises  []surprise     // until the next check
}

// surprise is a read of another value than the last one written. The step may permit it.
type surprise struct {
	address, value string
	key            key
}

func (c *clients) watchKeys(values map[key]string) {
	c.locked(func() {
		c.watcher.values = maps.Clone(values)
		c.watcher.generation++
	})
}

func (c *clients) watchLogins(revoked [][2]string) {
	c.locked(func() {
		c.watcher.revoked = revoked
		c.watcher.needsLogin = c.o.setup.password != ""
	})
}

func (c *clients) takeSurprises() (list []surprise) {
	c.locked(func() { list, c.watcher.surprises = c.watcher.surprises, nil })
	return list
}

func (c *clients) watch(random *rand.Rand) {
	conns := map[string]*wire.Conn{} // they are kept, since handshakes would take much CPU time
	for {
		var address string
		var isStopped, needsLogin bool
		c.locked(func() {
			address = c.addresses[random.IntN(len(c.addresses))]
			isStopped = c.isStopped
			needsLogin = c.watcher.needsLogin
		})
		if isStopped {
			return
		}
		if random.IntN(3) == 0 && needsLogin {
			c.tryLogin(address, random)
		}
		if conns[address] == nil {
			conns[address], _ = c.o.connect(address) // the node may be down
		}
		if conn := conns[address]; conn != nil && !c.readKey(conn, address, allKeys()[random.IntN(len(allKeys()))]) {
			conn.Close()
			delete(conns, address)
		}
		c.o.world.Advance(time.Duration(random.Int64N(int64(2 * idlePause))))
	}
}

// tryLogin uses a revoked password, or none. A member that is behind may accept the password, but
// no write. See "Members that are behind" in docs/users.md.
func (c *clients) tryLogin(address string, random *rand.Rand) {
	conn, err := c.o.world.Connect(address)
	if err != nil {
		return
	}
	defer conn.Close()
	conn.Deadline(time.Now().Add(replyMax))
	var login [2]string
	c.locked(func() {
		if i := random.IntN(len(c.watcher.revoked) + 1); i > 0 {
			login = c.watcher.revoked[i-1]
		}
	})
	if login[0] != "" {
		_, _ = conn.Do("AUTH", login[0], login[1])
	}
	if _, err := conn.Do("SET", "intruder", "1"); err == nil {
		c.locked(func() { c.o.run.Failf("nothing revoked logs in: %s accepts a write with the login %q", address, login) })
	}
}

// readKey reports whether the member has served it.
func (c *clients) readKey(conn *wire.Conn, address string, k key) bool {
	conn.Deadline(time.Now().Add(replyMax))
	if _, err := conn.Do("SELECT", strconv.Itoa(k.db)); err != nil {
		return false
	}
	w, generation := &c.watcher, 0
	c.locked(func() { generation = w.generation })
	reply, err := conn.Do("GET", k.name())
	c.locked(func() {
		if err == nil && w.values != nil && generation == w.generation && reply.Text != w.values[k] {
			w.surprises = append(w.surprises, surprise{address, reply.Text, k})
		}
	})
	return err == nil
}
