package restarts

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// The timeouts that docs/connecting.md advises.
const (
	connectTimeout = time.Second
	readTimeout    = 3 * time.Second
)

// noTimeouts is a client that reconnects only when its connection ends. It runs only on routes that
// close the connections to a silent member.
const noTimeouts = "no-timeouts"

func goLibraries() []library {
	return []library{
		{name: noTimeouts, connect: connectWithoutTimeouts},
		{name: "go-redis", connect: connectGoRedis, resendsVia: allRoutes},
		{name: "rueidis", connect: connectRueidis},
	}
}

// goClient has a function for each role.
type goClient struct {
	push   func(ctx context.Context, n int) error
	pop    func(ctx context.Context) (hasJob bool, err error)
	listen func(ctx context.Context, onMessage func()) error // returns after an error
	close  func()

	failuresMax int // in a row, after which the client is replaced; 0 is never
}

func (c *client) hasTimeouts() bool {
	return c.route != viaHAProxy && c.route != viaShard && c.route != viaLocal
}

func (c *client) blockSeconds() int {
	if c.hasTimeouts() {
		return 1
	}
	return 0
}

func (c *client) withReadTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.hasTimeouts() {
		return context.WithTimeout(ctx, readTimeout)
	}
	return context.WithCancel(ctx)
}

func (c *client) runInProcess(t *testing.T, addresses []string) {
	for t.Context().Err() == nil {
		db, err := c.connect(c, addresses)
		if err != nil {
			t.Errorf("%s cannot connect: %v", c.key(), err)
			return
		}
		ctx, cancel := context.WithCancel(t.Context())
		context.AfterFunc(ctx, db.close) // which interrupts a blocked call
		c.playRole(ctx, db)
		cancel()
	}
}

// playRole returns when ctx is done, or the client has to be replaced.
func (c *client) playRole(ctx context.Context, db goClient) {
	for failures := 0; ctx.Err() == nil; {
		var err error
		hasResult := true
		switch c.role {
		case writer:
			err = db.push(ctx, len(c.history()))
		case subscriber:
			err = db.listen(ctx, func() { c.record("ok") })
		case worker:
			ctx, cancel := c.withReadTimeout(ctx)
			hasResult, err = db.pop(ctx)
			cancel()
		}
		if err != nil {
			c.record(err.Error())
		} else if hasResult {
			c.record("ok")
		}
		if failures++; err == nil {
			failures = 0
		} else if failures == db.failuresMax {
			return
		}
		if err != nil || c.role == writer {
			select {
			case <-time.After(*writeInterval):
			case <-ctx.Done():
			}
		}
	}
}

func connectGoRedis(c *client, addresses []string) (goClient, error) {
	o := &redis.Options{Addr: addresses[0]}
	if c.hasTimeouts() {
		o.DialTimeout, o.ReadTimeout, o.ContextTimeoutEnabled, o.DialerRetries = connectTimeout, readTimeout, true, 1
	}
	running, stop := context.WithCancel(context.Background())
	var db redis.UniversalClient
	var failuresMax int
	switch c.route {
	case viaSentinel:
		failuresMax = 3 // it may keep asking a Sentinel that is silent
		db = redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: addresses, DialerRetries: 1,
			DialTimeout: connectTimeout, ReadTimeout: readTimeout, ContextTimeoutEnabled: true})
	case viaCluster:
		cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addresses, DialerRetries: 1,
			DialTimeout: connectTimeout, ReadTimeout: readTimeout, ContextTimeoutEnabled: true})
		go func() {
			for tick := time.Tick(time.Second); running.Err() == nil; <-tick {
				cluster.ReloadState(running)
			}
		}()
		db = cluster
	default:
		db = redis.NewClient(o)
	}
	return goClient{
		push: func(ctx context.Context, n int) error {
			if n%2 == 0 {
				return db.RPush(ctx, c.key(), n).Err()
			}
			pipeline := db.Pipeline()
			pipeline.RPush(ctx, c.key(), n)
			for range 9 {
				pipeline.LLen(ctx, c.key())
			}
			_, err := pipeline.Exec(ctx)
			return err
		},
		pop: func(ctx context.Context) (bool, error) {
			err := db.BLPop(ctx, time.Duration(c.blockSeconds())*time.Second, c.key()).Err()
			if errors.Is(err, redis.Nil) {
				return false, nil
			}
			return true, err
		},
		listen: func(ctx context.Context, onMessage func()) error {
			subscription := db.Subscribe(ctx, "news")
			defer subscription.Close()
			defer context.AfterFunc(ctx, func() { subscription.Close() })()
			for ; ; onMessage() {
				next, cancel := c.withReadTimeout(ctx)
				_, err := subscription.ReceiveMessage(next)
				if cancel(); err != nil {
					return err
				}
			}
		},
		close: func() { stop(); db.Close() },

		failuresMax: failuresMax,
	}, nil
}

func connectRueidis(c *client, addresses []string) (goClient, error) {
	o := rueidis.ClientOption{InitAddress: slices.Clone(addresses)}
	if c.hasTimeouts() {
		o.Dialer.Timeout, o.Sentinel.Dialer.Timeout, o.ConnWriteTimeout = connectTimeout, connectTimeout, readTimeout
		o.Sentinel.Dialer.KeepAlive = time.Second
	}
	switch c.route {
	case viaSentinel:
		o.Sentinel.MasterSet = "mymaster"
	case viaCluster:
		o.ClusterOption.ShardsRefreshInterval = time.Second
	}
	db, err := rueidis.NewClient(o)
	if err != nil {
		return goClient{}, err
	}
	return goClient{
		push: func(ctx context.Context, n int) (err error) {
			commands := rueidis.Commands{db.B().Rpush().Key(c.key()).Element(strconv.Itoa(n)).Build()}
			for range n % 2 * 9 {
				commands = append(commands, db.B().Llen().Key(c.key()).Build())
			}
			for _, reply := range db.DoMulti(ctx, commands...) {
				err = cmp.Or(err, reply.Error())
			}
			return err
		},
		pop: func(ctx context.Context) (bool, error) {
			err := db.Do(ctx, db.B().Blpop().Key(c.key()).Timeout(float64(c.blockSeconds())).Build()).Error()
			if rueidis.IsRedisNil(err) {
				return false, nil
			}
			return true, err
		},
		listen: func(ctx context.Context, onMessage func()) error {
			err := db.Receive(ctx, db.B().Subscribe().Channel("news").Build(), func(rueidis.PubSubMessage) { onMessage() })
			return cmp.Or(err, errors.New("the subscription has ended"))
		},
		close: db.Close,
	}, nil
}

func connectWithoutTimeouts(c *client, addresses []string) (goClient, error) {
	running, stop := context.WithCancel(context.Background())
	var conn *wire.Conn
	// read returns the next reply, after sending a command if there is one.
	read := func(args ...string) (reply wire.Reply, err error) {
		if conn == nil {
			socket, err := (&net.Dialer{KeepAlive: -1}).DialContext(running, "tcp", addresses[0])
			if err != nil {
				return reply, err
			}
			context.AfterFunc(running, func() { socket.Close() })
			conn = wire.New(socket)
		}
		if len(args) > 0 {
			reply, err = conn.Do(args...)
		} else {
			reply, err = conn.Read()
		}
		if err = cmp.Or(err, reply.Err()); err != nil {
			conn.Close()
			conn = nil
		}
		return reply, err
	}
	return goClient{
		push: func(_ context.Context, n int) error {
			_, err := read("RPUSH", c.key(), strconv.Itoa(n))
			return err
		},
		pop: func(context.Context) (bool, error) {
			_, err := read("BLPOP", c.key(), "0")
			return true, err
		},
		listen: func(_ context.Context, onMessage func()) error {
			_, err := read("SUBSCRIBE", "news")
			for err == nil {
				if _, err = read(); err == nil {
					onMessage()
				}
			}
			return err
		},
		close: stop,
	}, nil
}
