// Package hotkeys answers HOTKEYS, which finds the keys on which the clients of a group spend most.
//
// A search for hot keys belongs to the member that got HOTKEYS START. It has one collector there,
// and one at each other member, which lives as long as a connection to that member. So a member
// that dies leaves nothing running, and the searches of different members are independent.
//
// Subcommands run on the pool, and wait for one goroutine for each member that they ask. A search
// with DURATION is stopped by a timer.
package hotkeys

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

// requestTimeout is how long another member may take to report its costs.
const requestTimeout = 5 * time.Second

// Env is what a search uses of its node.
type Env struct {
	Context      context.Context // ends the connections to other members
	Conf         *conf.Set
	OtherMembers func() (clientAddresses []string)
	DialMember   func(ctx context.Context, address string) (*client.Conn, error)
}

// Finder is a node's state of HOTKEYS. Any goroutine may use it.
type Finder struct {
	Env

	searchMu sync.Mutex // guards search and its fields; held while other members are asked
	search   *search    // the last one; nil after RESET

	collectorsMu sync.Mutex                             // held to replace collectors
	collectors   atomic.Pointer[[]*diagnostics.HotKeys] // nil if there are none
}

// IsCollecting reports whether commands have to be passed to Add.
func (h *Finder) IsCollecting() bool { return h.collectors.Load() != nil }

func (h *Finder) startCollector(o options) *diagnostics.HotKeys {
	h.collectorsMu.Lock()
	defer h.collectorsMu.Unlock()
	list := []*diagnostics.HotKeys{diagnostics.StartHotKeys(o.HotKeysOptions)}
	if others := h.collectors.Load(); others != nil {
		list = append(list, *others...)
	}
	h.collectors.Store(&list)
	return list[0]
}

func (h *Finder) stopCollector(c *diagnostics.HotKeys) {
	h.collectorsMu.Lock()
	defer h.collectorsMu.Unlock()
	list := slices.DeleteFunc(slices.Clone(*h.collectors.Load()), func(other *diagnostics.HotKeys) bool { return other == c })
	if len(list) == 0 {
		h.collectors.Store(nil)
	} else {
		h.collectors.Store(&list)
	}
	c.Stop()
}

// Add passes the cost of a command to the collectors.
func (h *Finder) Add(m diagnostics.CostMetric, cost int64, e *command.Spec, args [][]byte) {
	collectors := h.collectors.Load()
	if collectors == nil || !e.Arity.Allows(len(args)) { // a write that was staged before the search began has no args
		return
	}
	if at := e.Keys.Positions(nil, args); len(at) > 0 {
		for _, c := range *collectors {
			c.Add(m, cost, slot.Of(args[at[0]]), args, at)
		}
	}
}

// search is one search. Its methods need [Finder.searchMu].
type search struct {
	finder      *Finder
	request     []string // HOTKEYS COLLECT with the options
	local       *diagnostics.HotKeys
	remotes     map[string]*remoteCollector // by the member's address
	closeConns  context.CancelFunc
	timer       *time.Timer // nil without DURATION
	stopped     bool
	coversGroup bool // hotkeys-scope was group at the start
}

// remoteCollector is the collector at another member.
type remoteCollector struct {
	conn  *client.Conn         // nil if costs is incomplete
	costs diagnostics.KeyCosts // the last report
}

func (h *Finder) startSearch(o options, request []string) *search {
	ctx, cancel := context.WithCancel(h.Context)
	s := &search{finder: h, request: request, remotes: map[string]*remoteCollector{}, closeConns: cancel}
	s.coversGroup = h.Conf.String("hotkeys-scope") == "group"
	s.forEachRemote(func(address string, r *remoteCollector) {
		if conn, err := h.DialMember(ctx, address); err == nil {
			context.AfterFunc(ctx, func() { conn.Close() })
			r.conn = conn
		}
	})
	s.fetchCosts()
	s.local = h.startCollector(o)
	if o.durationSeconds > 0 {
		s.timer = time.AfterFunc(time.Duration(o.durationSeconds)*time.Second, func() {
			h.searchMu.Lock()
			defer h.searchMu.Unlock()
			if s.isRunning() && ctx.Err() == nil {
				s.stop()
			}
		})
	}
	return s
}

// forEachRemote calls f concurrently for each other member, including those that have joined or
// left during the search.
func (s *search) forEachRemote(f func(address string, r *remoteCollector)) {
	for _, address := range s.finder.OtherMembers() {
		if s.coversGroup && s.remotes[address] == nil {
			s.remotes[address] = new(remoteCollector)
		}
	}
	var all pool.Group
	for address, r := range s.remotes {
		all.Go(func() { f(address, r) })
	}
	all.Wait()
}

func (s *search) fetchCosts() {
	s.forEachRemote(func(_ string, r *remoteCollector) {
		if r.conn == nil {
			return
		}
		var costs diagnostics.KeyCosts
		reply, err := r.conn.Do(requestTimeout, s.request...)
		if err != nil || json.Unmarshal([]byte(reply.Text), &costs) != nil {
			r.conn.Close()
			r.conn = nil
			return
		}
		r.costs = costs
	})
}

func (s *search) isRunning() bool { return s != nil && !s.stopped }

func (s *search) stop() {
	s.stopped = true
	if s.timer != nil {
		s.timer.Stop()
	}
	s.finder.stopCollector(s.local)
	s.fetchCosts()
	s.closeConns()
}

// results returns the reply to HOTKEYS GET.
func (s *search) results() resp.Value {
	if s.isRunning() {
		s.fetchCosts()
	}
	costs, missing := s.local.Costs(), 0
	for _, address := range slices.Sorted(maps.Keys(s.remotes)) {
		r := s.remotes[address]
		costs.Add(r.costs)
		if r.conn == nil {
			missing++
		}
	}
	return s.local.Value(costs, missing, slot.Count)
}
