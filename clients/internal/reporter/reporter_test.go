package reporter

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/mvcc"
)

const self, other = 1, 2

// member runs a Reporter whose proposals are applied at once.
type member struct {
	*Reporter
	t         *testing.T
	table     *subscribers.Table
	batch     *mvcc.Batch
	counts    map[subscribers.Topic]uint32
	proposals []string // since the last call of want
	failure   error
	isSilent  bool
	inFlight  func(apply func()) // if set, it is called for the next report
}

func withMember(t *testing.T, test func(*member)) {
	store, err := mvcc.Open(mvcc.Options{FS: vfs.NewMem(), Dir: "data"})
	if err != nil {
		t.Fatal(err)
	}
	m := &member{batch: store.Begin(), counts: map[subscribers.Topic]uint32{}}
	if m.table, err = subscribers.Load(store); err != nil {
		t.Fatal(err)
	}
	m.table.InUse.Store(true)
	synctest.Test(t, func(t *testing.T) {
		m.t, m.Reporter = t, New(Options{
			NodeID:   func() uint64 { return self },
			Table:    func() *subscribers.Table { return m.table },
			Topics:   func() []subscribers.Topic { return slices.Collect(maps.Keys(m.counts)) },
			Count:    func(topic subscribers.Topic) uint32 { return m.counts[topic] },
			Propose:  m.propose,
			IsSilent: func(uint64) bool { return m.isSilent },
		})
		go m.Run(t.Context())
		m.want("")
		test(m)
	})
	if err := errors.Join(m.batch.Commit(1), store.Close()); err != nil {
		t.Fatal(err)
	}
}

func (m *member) propose(r subscribers.Report, done func(error)) {
	if !slices.IsSortedFunc(r.Counts, func(a, b subscribers.Count) int { return a.Compare(b.Topic) }) {
		m.t.Error("the order of a map has reached the log")
	}
	if inFlight := m.inFlight; inFlight != nil {
		m.inFlight = nil
		inFlight(func() { done(m.apply(r)) })
		return
	}
	done(m.apply(r))
}

func (m *member) apply(r subscribers.Report) error {
	if m.failure != nil {
		return m.failure
	}
	if !m.table.Apply(m.batch, r) {
		return ErrEpoch
	}
	m.proposals = append(m.proposals, fmt.Sprint([]string{1: "begin ", "update ", "end "}[r.Op], len(r.Counts)))
	return nil
}

// want checks the reports that took effect, each with the number of its counts.
func (m *member) want(proposals string) {
	m.t.Helper()
	synctest.Wait()
	if got := strings.Join(m.proposals, ", "); got != proposals {
		m.t.Fatalf("the reports are %q, want %q", got, proposals)
	}
	m.proposals = nil
}

func (m *member) subscribe(name string) {
	m.counts[subscribers.Topic{Name: name}]++
	m.Changed(subscribers.Topic{Name: name})
}

func (m *member) confirm(want error) {
	m.t.Helper()
	outcome := make(chan error, 1)
	m.AfterReport(func(err error) { outcome <- err })
	if err := <-outcome; err != want {
		m.t.Fatalf("the report ends with %v, want %v", err, want)
	}
}

func TestChangesAreReported(t *testing.T) {
	withMember(t, func(m *member) {
		m.subscribe("a")
		m.confirm(nil)
		m.want("begin 1")
		m.subscribe("b")
		m.want("update 1")

		m.failure = errors.New("no quorum")
		m.subscribe("b")
		m.confirm(m.failure)
		m.want("")
		m.failure = nil
		m.Tick()
		if m.want("update 1"); m.table.Count(subscribers.Channel, []byte("b")) != 2 {
			m.t.Error("the change of a failed report is lost")
		}

		m.end(self, m.table.Epochs()[self]) // as the leader would
		m.Tick()
		m.want("end 0, begin 2")
		m.table.InUse.Store(false)
		m.Tick()
		m.want("end 0")
		m.table.InUse.Store(true)
		m.Tick()
		m.want("begin 2")

		m.Stop()
		m.confirm(errStopped)
		m.want("end 0")
	})
}

func TestMemberWithoutSubscribersStaysSilentWhenTheScopeReturns(t *testing.T) {
	withMember(t, func(m *member) {
		m.subscribe("a")
		m.confirm(nil)
		m.table.InUse.Store(false)
		m.Tick()
		m.want("begin 1, end 0")
		clear(m.counts)
		m.table.InUse.Store(true)
		m.Tick()
		m.want("")
	})
}

func TestReportsAreBounded(t *testing.T) {
	for _, c := range []struct {
		topics, nameBytes int
		want              string
	}{
		{reportCountsMax, 4, "begin 1000"},
		{2*reportCountsMax + 1, 4, "begin 1000, update 1000, update 1"},
		{3, reportBytesMax / 2, "begin 2, update 1"},
	} {
		withMember(t, func(m *member) {
			for i := range c.topics {
				m.subscribe(fmt.Sprintf("%0*d", c.nameBytes, i))
			}
			m.confirm(nil)
			m.want(c.want)
		})
	}
}

func TestMemberIsRemovedAfterTwoSilentTicks(t *testing.T) {
	withMember(t, func(m *member) {
		m.table.Apply(m.batch, subscribers.Report{Op: subscribers.Begin, NodeID: other, Epoch: 1})
		for _, m.isSilent = range []bool{false, false, true, false, true} {
			m.Tick()
			m.want("")
		}
		m.table.Apply(m.batch, subscribers.Report{Op: subscribers.Update, NodeID: other, Epoch: 1})
		m.Tick()
		m.want("") // its report shows that it runs
		m.Tick()
		m.want("end 0")
	})
}

func TestEpochEndsWhileAReportIsInFlight(t *testing.T) {
	withMember(t, func(m *member) {
		m.subscribe("a")
		m.confirm(nil)
		m.want("begin 1")
		removeFirst := func(apply func()) {
			m.end(self, m.table.Epochs()[self]) // as the leader would
			apply()
		}
		m.inFlight = removeFirst
		m.subscribe("b")
		m.want("end 0, begin 2")

		m.inFlight = removeFirst
		clear(m.counts)
		m.Changed(subscribers.Topic{Name: "a"})
		m.want("end 0")

		m.subscribe("a")
		m.confirm(nil)
		m.want("begin 1")
		m.inFlight = func(apply func()) { apply(); m.Stop() }
		m.subscribe("b")
		m.want("update 1, end 0")
	})
}

func TestChangeEndsAtItsOwnReport(t *testing.T) {
	withMember(t, func(m *member) {
		var topics []subscribers.Topic
		for i := range reportCountsMax + 1 {
			topics = append(topics, subscribers.Topic{Name: fmt.Sprint(i)})
		}
		var changes []Change
		finished := 0
		for _, part := range append(Split(topics), nil) {
			changes = append(changes, Change{Topics: part, Done: func(error) { finished++ }, Count: func() {
				for _, topic := range part {
					m.subscribe(topic.Name)
				}
			}})
		}
		m.inFlight = func(apply func()) {
			if m.Applied(); finished != 1 || len(m.counts) != reportCountsMax {
				m.t.Errorf("at the first report, %d changes are done and %d topics are counted", finished, len(m.counts))
			}
			apply()
		}
		m.Submit(changes...)
		m.want("begin 1000, update 1")
		m.Submit(changes[2])
		if m.want("update 0"); finished != 4 {
			m.t.Errorf("%d of 4 changes are done", finished)
		}
	})
}
