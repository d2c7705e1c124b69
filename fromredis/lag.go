package fromredis

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// A replication stream has no timestamps, and a link that is busy may still be hours behind. So the
// leader samples the source's offset. Once the group has reached a sampled offset, it has
// everything that the source had at the time of the sample. The lag is the age of the newest such
// sample:
//
//	source:  offset 100 at 10 s, 250 at 11 s, 400 at 12 s
//	group:   offset 300 at 12.5 s, so the lag is 1.5 s
//
// The lag keeps growing while the link is down. A new leader has no samples, so it counts from the
// last time that the group received something.

const (
	offsetPollInterval = time.Second // between two samples of a Redis server's offset
	lagSamplesMax      = 256         // beyond this, every second sample is dropped
)

// offsetSample says that the source had reached at most sourceOffset at the monotonic time atNanos.
type offsetSample struct {
	atNanos      int64
	sourceOffset uint64
}

// lagTracker computes the lag of a replica group. Any goroutine may use it.
type lagTracker struct {
	mu                sync.Mutex
	unreachedOffsets  []offsetSample // that the group has not reached yet, oldest first
	syncedAtNanos     int64          // the group has everything that the source had at this monotonic time
	sourceHidesOffset bool           // the source refuses to report its offset
}

// reset forgets all samples, and assumes that the group was up to date at syncedAt.
func (t *lagTracker) reset(syncedAt int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unreachedOffsets = nil
	t.syncedAtNanos = syncedAt
	t.sourceHidesOffset = false
}

// dropSamples is called before a full sync, after which offsets have another meaning.
func (t *lagTracker) dropSamples() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unreachedOffsets = nil
}

func (t *lagTracker) setBlind() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sourceHidesOffset = true
}

// observe adds a sample. applied is the group's current offset.
func (t *lagTracker) observe(s offsetSample, applied uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.unreachedOffsets) == lagSamplesMax {
		for i := range lagSamplesMax / 2 {
			t.unreachedOffsets[i] = t.unreachedOffsets[2*i]
		}
		t.unreachedOffsets = t.unreachedOffsets[:lagSamplesMax/2]
	}
	t.unreachedOffsets, t.sourceHidesOffset = append(t.unreachedOffsets, s), false
	t.advance(applied)
}

// advance consumes the samples that the group has reached. The caller holds mu.
func (t *lagTracker) advance(applied uint64) {
	for len(t.unreachedOffsets) > 0 && t.unreachedOffsets[0].sourceOffset <= applied {
		t.syncedAtNanos, t.unreachedOffsets = t.unreachedOffsets[0].atNanos, t.unreachedOffsets[1:]
	}
}

// lag returns the lag of a group at the offset applied. ok is false if it cannot be known.
func (t *lagTracker) lag(now int64, applied uint64) (lag time.Duration, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance(applied)
	return time.Duration(max(0, now-t.syncedAtNanos)), !t.sourceHidesOffset
}

// sampleOffset records that the source was at offset when this node asked it, at the monotonic time
// at.
func (i *Importer) sampleOffset(at int64, offset uint64) {
	state := ReplicationStatus{ReplicationSource: i.machine.ReplicationSource()}
	i.lag.observe(offsetSample{at, offset}, uint64(state.StreamOffset()))
}

// pollOffset samples the offset of a Redis server over a second connection, until ctx is canceled.
// It does not ask again after a refusal, which would fill the server's ACL LOG.
func (i *Importer) pollOffset(ctx context.Context, address string) {
	tick := time.NewTicker(offsetPollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		err := i.withSourceConn(ctx, address, sourceReplyTimeout, func(conn *client.Conn) error {
			for {
				if err := i.queryOffset(conn); err != nil {
					return err
				}
				select {
				case <-tick.C:
				case <-ctx.Done():
					return nil
				}
			}
		})
		if client.Refused(err) {
			i.lag.setBlind()
			i.Log.Warn("The replication source does not report its offset, so the lag is only the time since its last message",
				"server", address, "err", err)
			return
		}
	}
}

// sourceReplyTimeout limits each command of pollOffset.
const sourceReplyTimeout = 10 * time.Second

func (i *Importer) queryOffset(conn *client.Conn) error {
	at := i.Clock.Mono()
	r, err := conn.Do(sourceReplyTimeout, "INFO", "replication")
	if err != nil {
		return err
	}
	offset, err := strconv.ParseUint(client.InfoFields(r.Text)["master_repl_offset"], 10, 64)
	if err != nil {
		return client.ErrorReply("its INFO has no master_repl_offset")
	}
	i.sampleOffset(at, offset)
	return nil
}
