// Package reporter keeps this member's part of the replicated subscriber counts up to date. On the
// leader, it also removes the counts of members that are gone.
//
// One report is in flight at a time. Topics that change meanwhile share the next one.
//
// The package starts no goroutine. Its owner calls Run on one.
package reporter

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/keyspace/subscribers"
)

// A report ends when it has reached one of these. They keep its apply near a millisecond.
const (
	reportCountsMax = 1000
	reportBytesMax  = 256 << 10
)

// ErrEpoch is the outcome of a report that had no effect, because its epoch has ended.
var ErrEpoch = errors.New("reporter: the epoch has ended")

var errStopped = errors.New("reporter: the node stops")

// Options are what a Reporter needs from its node.
type Options struct {
	NodeID func() uint64
	Table  func() *subscribers.Table
	// Topics and Count describe the subscriptions of this member's clients.
	Topics func() []subscribers.Topic
	Count  func(subscribers.Topic) uint32
	// Propose calls done when the report is applied here, or has failed. It must not block.
	Propose func(r subscribers.Report, done func(error))
	// IsSilent reports whether this member is the leader, and has lost contact with another one.
	IsSilent func(node uint64) bool
}

// Reporter reports the counts of one process. Any goroutine may use it.
type Reporter struct {
	o       Options
	wakeup  chan struct{}
	epoch   atomic.Uint64 // 0 while nothing is reported, and changes are not recorded
	stopped atomic.Bool

	mu      sync.Mutex
	changed map[subscribers.Topic]struct{}
	waiters []func(error)

	tickMu       sync.Mutex
	silentEpochs map[uint64]uint64 // by member, at the last Tick
}

// New returns a Reporter that proposes nothing before Run.
func New(o Options) *Reporter { return &Reporter{o: o, wakeup: make(chan struct{}, 1)} }

// Changed is called after the count of a topic has changed.
func (r *Reporter) Changed(topic subscribers.Topic) {
	if r.epoch.Load() != 0 {
		r.markChanged(topic)
		r.Wake()
	}
}

func (r *Reporter) markChanged(topics ...subscribers.Topic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed == nil {
		r.changed = map[subscribers.Topic]struct{}{}
	}
	for _, topic := range topics {
		r.changed[topic] = struct{}{}
	}
}

// AfterReport calls done when all earlier changes are in the log, or that has failed. done must not
// block.
func (r *Reporter) AfterReport(done func(error)) {
	r.mu.Lock()
	r.waiters = append(r.waiters, done)
	r.mu.Unlock()
	r.Wake()
}

// Wake makes Run check whether the table is up to date.
func (r *Reporter) Wake() {
	select {
	case r.wakeup <- struct{}{}:
	default:
	}
}

// Tick is called once a second. It retries failed reports, and removes the counts of a member that
// is silent at two ticks in a row. One would not do: a new leader has had no contact with the other
// followers yet.
func (r *Reporter) Tick() {
	r.tickMu.Lock()
	defer r.tickMu.Unlock()
	r.Wake()
	silent := r.o.Table().Epochs()
	for _, node := range slices.Sorted(maps.Keys(silent)) {
		if node == r.o.NodeID() || !r.o.IsSilent(node) {
			delete(silent, node)
		} else if r.silentEpochs[node] == silent[node] {
			r.end(node, silent[node])
		}
	}
	r.silentEpochs = silent
}

// Stop proposes to remove this member's counts, since its clients are about to subscribe elsewhere.
func (r *Reporter) Stop() {
	r.stopped.Store(true)
	if epoch := r.epoch.Load(); epoch != 0 {
		r.end(r.o.NodeID(), epoch)
		r.end(r.o.NodeID(), subscribers.NextEpoch(epoch)) // a report may be in flight
	}
}

func (r *Reporter) end(node, epoch uint64) {
	r.o.Propose(subscribers.Report{Op: subscribers.End, NodeID: node, Epoch: epoch}, func(error) {})
}

// Run reports changes until ctx is done.
func (r *Reporter) Run(ctx context.Context) {
	for ctx.Err() == nil {
		r.mu.Lock()
		changed, waiters := r.changed, r.waiters
		r.changed, r.waiters = nil, nil
		r.mu.Unlock()
		err := r.report(ctx, slices.Collect(maps.Keys(changed)))
		for err == ErrEpoch {
			r.epoch.Store(0)
			err = r.report(ctx, nil)
		}
		for _, done := range waiters {
			done(err)
		}
		select {
		case <-r.wakeup:
		case <-ctx.Done():
		}
	}
}

// report proposes the counts of topics, or all counts if the table lacks this process' epoch.
func (r *Reporter) report(ctx context.Context, topics []subscribers.Topic) error {
	table := r.o.Table()
	next := subscribers.Report{Op: subscribers.Update, NodeID: r.o.NodeID(), Epoch: table.Epochs()[r.o.NodeID()]}
	switch isCurrent := next.Epoch != 0 && next.Epoch == r.epoch.Load(); {
	case !table.InUse.Load() || !isCurrent && r.epoch.Load() == 0 && len(r.o.Topics()) == 0:
		r.epoch.Store(0)
		if next.Epoch != 0 {
			r.end(next.NodeID, next.Epoch)
		}
		return nil
	case !isCurrent:
		next.Op, next.Epoch = subscribers.Begin, rand.Uint64()|1
		r.epoch.Store(next.Epoch) // before Topics, so that no change is missed
		topics = r.o.Topics()
	}
	slices.SortFunc(topics, subscribers.Topic.Compare)
	for ; len(topics) > 0 || next.Op == subscribers.Begin; next.Op = subscribers.Update {
		next.Counts = r.firstCounts(topics)
		if err := r.propose(ctx, next); err != nil {
			r.markChanged(topics...)
			return err
		}
		if topics = topics[len(next.Counts):]; next.Op == subscribers.Update {
			next.Epoch = subscribers.NextEpoch(next.Epoch)
			r.epoch.Store(next.Epoch)
		}
	}
	return nil
}

// firstCounts returns the counts of as many topics as fit into a report.
func (r *Reporter) firstCounts(topics []subscribers.Topic) (counts []subscribers.Count) {
	bytes := 0
	for _, topic := range topics[:min(len(topics), reportCountsMax)] {
		counts = append(counts, subscribers.Count{Topic: topic, Subscribers: r.o.Count(topic)})
		if bytes += len(topic.Name); bytes >= reportBytesMax {
			break
		}
	}
	return counts
}

func (r *Reporter) propose(ctx context.Context, report subscribers.Report) error {
	if r.stopped.Load() {
		return errStopped
	}
	outcome := make(chan error, 1)
	r.o.Propose(report, func(err error) { outcome <- err })
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		return errStopped
	}
}
