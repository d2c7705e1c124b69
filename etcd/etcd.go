// Package etcd serves etcd's clients: its API in version 3, by gRPC and as JSON on one port. Their keys are the strings of one database.
//
// Each call passes admit (calls.go). Then it takes one of three ways:
//
//	a read     waits until this node is up to date (current.go), and walks over the store as of one revision (range.go)
//	a write    becomes the words of package txn (words.go), and goes through package commit (write.go)
//	a watch    is served by internal/watches
//
// # Goroutines
//
//   - Open starts one for each listener, one for the watches and one for housekeeping. Close ends them and waits.
//   - A new connection has one until its protocol is known, for greetingMax at most.
//   - The servers of gRPC and of HTTP have their own, for connections and calls. They end when Close closes the connections.
//   - A stream of LeaseKeepAlive has a second one, which ends with the stream.
package etcd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/etcd/internal/watches"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	// version is the release of etcd whose API is served. Clients choose features by it.
	version = "3.7.0"

	housekeepingEvery = 250 * time.Millisecond
	leaderlessMax     = 3 // election timeouts without a leader, after which the streams end that require one
)

// Options are what a Service needs of its node.
type Options struct {
	Conf    *conf.Set
	Log     *slog.Logger
	Clock   *members.Clock
	Machine *sm.Machine
	Replica *replica.Replica
	Writer  *commit.Writer
	Group   *members.Group
	Users   *accounts.Users
	Memory  int64 // bytes that this process may use; 0 if unknown

	TLS    func() *tls.Config // returns the configuration for a new connection; nil without TLS
	Paused func() bool        // reports whether CLIENT PAUSE is in force

	HoldsDatabase func(db uint32) bool // reports whether writers of keys have to wait for a background request

	Others   func() int64 // returns the number of Redis' clients, which count towards maxclients too
	Answered func()       // counts a call

	// CompactionMax returns how far history may be compacted without harm to its readers.
	CompactionMax func(compacted uint64) uint64
	// FreeDisk returns when this node has freed the disk space of all that is compacted.
	FreeDisk func(context.Context) error
}

// Service serves the clients of one node. Any goroutine may use it.
type Service struct {
	o          Options
	db         uint32
	url        string
	opsMax     int
	requestMax int

	port    *port
	feed    *watches.Feed
	readers readers
	applied atomic.Pointer[chan struct{}] // closed by the next call of Applied; nil if no reader waits for that
	replies atomic.Int64                  // bytes of the replies that reads are gathering

	unready atomic.Pointer[error]           // why calls are refused; nil if they are served
	led     atomic.Pointer[context.Context] // ends with life, or when the node has long been without a leader
	life    context.Context
	end     context.CancelCauseFunc
	ended   sync.WaitGroup
}

// Open opens etcd-port, and tells the group about it. The node must have replayed its log. attach gets the service before any client does, since
// Applied has to be called from then on.
func Open(o Options, attach func(*Service)) error {
	view := o.Conf.View()
	s := &Service{o: o, db: uint32(view.Int("etcd-database")), opsMax: int(view.Int("etcd-max-txn-ops")), requestMax: int(view.Bytes("etcd-max-request-size"))}
	if n := view.Int("databases"); int64(s.db) >= n {
		return fmt.Errorf("etcd-database is %d, but the databases are 0 to %d", s.db, n-1)
	}
	if o.Machine.Slots() != nil {
		return errors.New(inShard)
	}
	var err error
	if s.url, err = ownURL(o); err != nil {
		return err
	}
	if s.port, err = listen(s); err != nil {
		return err
	}
	s.life, s.end = context.WithCancelCause(context.Background())
	s.led.Store(&s.life)
	s.readers.ask = o.Replica.ReadIndex
	s.feed = watches.NewFeed(watches.Options{
		Machine: o.Machine, Database: s.db, Header: s.header, Durable: s.awaitDurable, FragmentBytes: s.requestMax,
		ProgressEvery: time.Duration(view.Int("etcd-progress-interval")) * time.Millisecond,
	})
	attach(s)
	s.review()
	s.ended.Go(func() { s.feed.Run(s.life) })
	s.ended.Go(s.keepHouse)
	s.port.serve()
	o.Log.Info("etcd's clients are served", "url", s.url, "database", s.db)
	return nil
}

func ownURL(o Options) (string, error) {
	host, _, _ := net.SplitHostPort(o.Group.Own.Client) // the start has checked it
	own := url.URL{Scheme: "http", Host: net.JoinHostPort(host, strconv.FormatInt(o.Conf.Int("etcd-port"), 10))}
	if o.TLS != nil {
		own.Scheme = "https"
	}
	text := cmp.Or(o.Conf.String("etcd-advertise-url"), own.String())
	if u, err := url.Parse(text); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.Port() == "" || u.Path != "" {
		return "", fmt.Errorf("etcd-advertise-url is %q; it must look like http://host:2379 or https://host:2379", text)
	}
	return text, nil
}

// Withdraw is for a node that starts without etcd-port. If the group still lists a URL of this node, or of a former member, it has that removed.
func Withdraw(o Options) {
	if news := urlNews(o, ""); len(news) > 0 {
		o.Writer.Submit(0, members.ConfigRequest(news), nil)
	}
}

// urlNews returns the directives that give this node its URL, and take those of former members away.
func urlNews(o Options, own string) (news [][2]string) {
	var urls map[uint64]string
	if o.Machine.AwaitRLock() {
		urls = o.Machine.Space().EtcdURLs()
	}
	o.Machine.RUnlock()
	self, group := o.Replica.ID(), o.Replica.Membership()
	if urls[self] != own {
		news = append(news, [2]string{keyspace.EtcdURLOf(self), own})
	}
	for _, node := range slices.Sorted(maps.Keys(urls)) {
		if _, is := group.Role(node); !is && node != self {
			news = append(news, [2]string{keyspace.EtcdURLOf(node), ""})
		}
	}
	return news
}

// review decides whether calls are served.
func (s *Service) review() {
	if err := s.prepare(); err != nil {
		s.unready.Store(&err)
	} else {
		s.unready.Store(nil)
	}
}

// prepare puts into the log what the service needs there, unless it is there already.
func (s *Service) prepare() error {
	switch {
	case s.o.Machine.Semantics() < uint64(keyspace.SemanticsOfTxn):
		return errOldMembers
	case s.o.Conf.Int("etcd-database") != int64(s.db):
		return errOtherDatabase
	}
	begun, listed := false, false
	err := s.locked(func(space *keyspace.Space) error {
		rev := space.Store.View().Revision()
		begun, listed = rev > 0 && space.EtcdFloor() <= rev, space.EtcdURLs()[s.o.Replica.ID()] == s.url
		return nil
	})
	if err == nil && !begun && !s.follows() {
		_, err = await(s.life, s.submit(nodeName, 0, [][]byte{[]byte(command.EtcdBegin)}))
	}
	if err == nil && !listed {
		_, err = await(s.life, s.submit(nodeName, 0, members.ConfigRequest(urlNews(s.o, s.url))))
	}
	if s.o.Machine.Slots() != nil { // the group has become a shard before it knew of this port
		return errShard
	}
	return err
}

func (s *Service) follows() bool {
	f := s.o.Machine.Followed()
	return f.Active()
}

// keepHouse reviews the service, and ends the streams that require a leader when there is none for long.
func (s *Service) keepHouse() {
	tick := time.NewTicker(housekeepingEvery)
	defer tick.Stop()
	for s.life.Err() == nil {
		led, lose := context.WithCancelCause(s.life)
		s.led.Store(&led)
		patience := leaderlessMax * time.Duration(s.o.Conf.Int("election-timeout")) * time.Millisecond
		for seen := time.Now(); time.Since(seen) < patience && s.life.Err() == nil; {
			select {
			case <-tick.C:
				s.review()
			case <-s.life.Done():
			}
			if s.o.Replica.Leader().Known {
				seen = time.Now()
			}
		}
		lose(rpctypes.ErrGRPCNoLeader)
	}
}

// Applied is called when entries or a snapshot were applied. It does not block.
func (s *Service) Applied() {
	s.feed.Wake()
	if waiting := s.applied.Swap(nil); waiting != nil {
		close(*waiting)
	}
}

// Held returns the revision up to which compaction may go without a loss for watches. ok is false if they set no limit. It does not block.
func (s *Service) Held(compacted uint64) (rev uint64, ok bool) { return s.feed.Held(compacted) }

// Count returns how many connections and watches there are.
func (s *Service) Count() (connections, watches int64) { return s.port.open.Load(), s.feed.Count() }

// Close ends the streams, gives other calls a moment to finish, and closes all connections.
func (s *Service) Close() {
	s.end(rpctypes.ErrGRPCStopped)
	s.port.close()
	s.ended.Wait()
}
