// Package reporter keeps this member's part of the replicated subscriber counts up to date. On the
// leader, it also removes the counts of members that are gone.
//
// One report is in flight at a time. Topics that change meanwhile share the next one. A Change
// learns the position of its report in the log, so that it can take effect exactly there.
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

// Change is a change of counts that is made when its turn has come. Changes keep their order.
type Change struct {
	Topics []subscribers.Topic // one element of Split
	Count  func()              // changes the counts, and calls Changed; nil if the change only waits
	// Done is called when the report is applied, or has failed. It must not block.
	Done func(error)
}

// Split divides topics into parts that each fit into a report. There is at least one part.
func Split(topics []subscribers.Topic) (parts [][]subscribers.Topic) {
	start, bytes := 0, 0
	for i, topic := range topics {
		if bytes += len(topic.Name); i > start && !fits(i-start+1, bytes) {
			parts, start, bytes = append(parts, topics[start:i]), i, len(topic.Name)
		}
	}
	return append(parts, topics[start:])
}

func fits(counts, bytes int) bool { return counts <= reportCountsMax && bytes < reportBytesMax }

// Reporter reports the counts of one process. Any goroutine may use it.
type Reporter struct {
	o       Options
	wakeup  chan struct{}
	epoch   atomic.Uint64 // 0 while nothing is reported, and changes are not recorded
	stopped atomic.Bool

	mu      sync.Mutex
	changed map[subscribers.Topic]struct{}
	queued  []Change
	counted []Change // their counts are being reported
	isLast  bool     // the report in flight completes them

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
func (r *Reporter) AfterReport(done func(error)) { r.Submit(Change{Done: done}) }

// Submit queues changes, with no others between them.
func (r *Reporter) Submit(changes ...Change) {
	r.mu.Lock()
	r.queued = append(r.queued, changes...)
	r.mu.Unlock()
	r.Wake()
}

// Applied is called at the position of this process' report among the messages of the log.
func (r *Reporter) Applied() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isLast {
		r.finish(nil)
	}
}

// finish needs r.mu, so that no later change overtakes these.
func (r *Reporter) finish(err error) {
	for _, c := range r.counted {
		c.Done(err)
	}
	clear(r.counted)
	r.counted, r.isLast = nil, false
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
	var err error
	for ctx.Err() == nil {
		hasCounted := false
		for _, c := range r.dequeue(err != nil) {
			if c.Count != nil {
				c.Count()
				hasCounted = true
			}
		}
		r.mu.Lock()
		changed := r.changed
		r.changed = nil
		r.mu.Unlock()
		err = r.report(ctx, slices.Collect(maps.Keys(changed)), hasCounted)
		for err == ErrEpoch {
			r.epoch.Store(0)
			err = r.report(ctx, nil, false)
		}
		r.mu.Lock()
		r.finish(err)
		r.mu.Unlock()
		select {
		case <-r.wakeup:
		case <-ctx.Done():
		}
	}
}

// dequeue returns as many changes as fit into a report. After a failure it returns all, since each
// further failure may take seconds.
func (r *Reporter) dequeue(all bool) []Change {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, counts, bytes := 0, 0, 0
	for ; n < len(r.queued); n++ {
		for _, topic := range r.queued[n].Topics {
			counts, bytes = counts+1, bytes+len(topic.Name)
		}
		if n > 0 && !all && !fits(counts, bytes) {
			r.Wake()
			break
		}
	}
	if r.counted, r.queued = r.queued[:n], r.queued[n:]; len(r.queued) == 0 {
		r.queued = nil
	}
	return r.counted
}

// report proposes the counts of topics, or all counts if the table lacks this process' epoch. With
// needsPosition it proposes a report even if there are no topics.
func (r *Reporter) report(ctx context.Context, topics []subscribers.Topic, needsPosition bool) error {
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
	for ; len(topics) > 0 || next.Op == subscribers.Begin || needsPosition; next.Op, needsPosition = subscribers.Update, false {
		next.Counts = r.firstCounts(topics)
		r.mu.Lock()
		r.isLast = len(next.Counts) == len(topics)
		r.mu.Unlock()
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
