package clients

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

// A search for hot keys belongs to the member that got HOTKEYS START. It has one collector there,
// and one at each other member, which lives as long as a connection to that member. So a member
// that dies leaves nothing running, and the searches of different members are independent.

// hotKeysRequestTimeout is how long another member may take to report its costs.
const hotKeysRequestTimeout = 5 * time.Second

// hotKeysState is the state of HOTKEYS.
type hotKeysState struct {
	searchMu sync.Mutex    // guards search and its fields; held while other members are asked
	search   *hotKeySearch // the last one; nil after RESET

	collectorsMu sync.Mutex                             // held to replace collectors
	collectors   atomic.Pointer[[]*diagnostics.HotKeys] // nil if there are none
}

func (h *hotKeysState) isCollecting() bool { return h.collectors.Load() != nil }

func (h *hotKeysState) startCollector(o hotKeysOptions) *diagnostics.HotKeys {
	h.collectorsMu.Lock()
	defer h.collectorsMu.Unlock()
	list := []*diagnostics.HotKeys{diagnostics.StartHotKeys(o.HotKeysOptions)}
	if others := h.collectors.Load(); others != nil {
		list = append(list, *others...)
	}
	h.collectors.Store(&list)
	return list[0]
}

func (h *hotKeysState) stopCollector(c *diagnostics.HotKeys) {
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

// add passes the cost of a command to the collectors.
func (h *hotKeysState) add(m diagnostics.CostMetric, cost int64, e *commandEntry, args [][]byte) {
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

// hotKeySearch is one search. Its methods need [hotKeysState.searchMu].
type hotKeySearch struct {
	svc         *Service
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

func (svc *Service) startHotKeySearch(o hotKeysOptions, request []string) *hotKeySearch {
	ctx, cancel := context.WithCancel(svc.ctx)
	s := &hotKeySearch{svc: svc, request: request, remotes: map[string]*remoteCollector{}, closeConns: cancel}
	s.coversGroup = svc.conf.String("hotkeys-scope") == "group"
	s.forEachRemote(func(address string, r *remoteCollector) {
		if conn, err := svc.node.DialMember(ctx, address); err == nil {
			context.AfterFunc(ctx, func() { conn.Close() })
			r.conn = conn
		}
	})
	s.fetchCosts()
	s.local = svc.hotKeys.startCollector(o)
	if o.durationSeconds > 0 {
		s.timer = time.AfterFunc(secondsOf(o.durationSeconds), func() {
			svc.hotKeys.searchMu.Lock()
			defer svc.hotKeys.searchMu.Unlock()
			if s.isRunning() && ctx.Err() == nil {
				s.stop()
			}
		})
	}
	return s
}

// forEachRemote calls f concurrently for each other member, including those that have joined or
// left during the search.
func (s *hotKeySearch) forEachRemote(f func(address string, r *remoteCollector)) {
	for _, m := range s.svc.machine.Members() {
		if s.coversGroup && m.NodeID != s.svc.replica.ID() && s.remotes[m.ClientAddress] == nil {
			s.remotes[m.ClientAddress] = new(remoteCollector)
		}
	}
	var all pool.Group
	for address, r := range s.remotes {
		all.Go(func() { f(address, r) })
	}
	all.Wait()
}

func (s *hotKeySearch) fetchCosts() {
	s.forEachRemote(func(_ string, r *remoteCollector) {
		if r.conn == nil {
			return
		}
		var costs diagnostics.KeyCosts
		reply, err := r.conn.Do(hotKeysRequestTimeout, s.request...)
		if err != nil || json.Unmarshal([]byte(reply.Text), &costs) != nil {
			r.conn.Close()
			r.conn = nil
			return
		}
		r.costs = costs
	})
}

func (s *hotKeySearch) isRunning() bool { return s != nil && !s.stopped }

func (s *hotKeySearch) stop() {
	s.stopped = true
	if s.timer != nil {
		s.timer.Stop()
	}
	s.svc.hotKeys.stopCollector(s.local)
	s.fetchCosts()
	s.closeConns()
}

// results returns the reply to HOTKEYS GET.
func (s *hotKeySearch) results() resp.Value {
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
