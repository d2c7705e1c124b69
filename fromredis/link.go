package fromredis

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/fromredis/internal/redisrepl"
	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/sm"
)

// ackEvery is the interval at which the group's offset is reported to the source.
const ackEvery = time.Second

var errOvertaken = errors.New("another leader follows, or a request was lost")

// sourceLink is a connection to the replication source. It proposes the received commands in order,
// and does not wait for one request before it proposes the next. The first request that fails
// closes the connection.
type sourceLink struct {
	inFlightLimiter
	importer       *Importer
	redisLink      *redisrepl.Link // nil if the source is a Redoubt node: see group.go
	cancel         context.CancelFunc
	replicationRun uint64
	proposedOffset uint64 // end of the last proposed request in the stream; during a full sync, the number of requests
	inFullSync     atomic.Bool
	ackNow         chan struct{} // wakes acknowledge before its next tick
}

// replicate connects to the source and replicates until an error occurs. It returns the number of
// its run and the error, and fills in result.
func (i *Importer) replicate(ctx context.Context, result *linkResult) (run uint64, err error) {
	reply, err := i.submitAndWait([]byte(" FOLLOW"), []byte("RUN"))
	if err != nil {
		return 0, err
	}
	run, err = strconv.ParseUint(strings.Trim(reply, ":\r\n"), 10, 64)
	at := i.machine.ReplicationSource()
	if err != nil || at.LeaderRunNumber != run {
		return run, errOvertaken
	}
	source, err := i.source(at.Address)
	if err != nil {
		return run, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l := &sourceLink{importer: i, cancel: cancel, replicationRun: run, proposedOffset: at.ReplicationOffset, ackNow: make(chan struct{}, 1)}
	l.initCond()
	switch l.redisLink, err = redisrepl.Dial(ctx, source); {
	case err == nil:
		err = l.replicateFromRedis(ctx, &at, result)
	case errors.Is(err, redisrepl.ErrRedoubt):
		err = l.replicateFromGroup(ctx, source, &at, result)
	default:
		err = l.replicateFromOtherMember(ctx, source, &at, result, err)
	}
	if cause := l.wait(); cause != nil { // a failed request has closed the link, so err is only a consequence
		err = cause
	}
	return run, err
}

func (l *sourceLink) replicateFromRedis(ctx context.Context, at *sm.ReplicationSource, result *linkResult) error {
	err := l.synchronize(ctx, at, func() {
		result.beganFullSync = l.inFullSync.Load()
		l.connected()
	})
	if err == nil {
		began := time.Now()
		go l.importer.pollOffset(ctx, at.Address)
		err = l.stream()
		result.becameStable = !result.beganFullSync || time.Since(began) >= stableLinkTime
	}
	return err
}

// connected marks the link as up.
func (l *sourceLink) connected() {
	l.importer.link.Store(l)
	l.importer.lastError.Store(nil)
}

// synchronize resumes the stream at the group's offset. If the source can no longer do that, it
// does a full sync first. It calls connected as soon as the source has agreed to either.
func (l *sourceLink) synchronize(ctx context.Context, at *sm.ReplicationSource, connected func()) error {
	var from redisrepl.Position
	if at.Phase == sm.ReplicationStreaming {
		from = redisrepl.Position{ReplID: at.ReplicationID, Offset: at.ReplicationOffset}
	}
	next, needsFullSync, err := l.requestStream(from, at.SelectedDB)
	if err != nil {
		return err
	}
	l.inFullSync.Store(needsFullSync)
	connected()
	go l.acknowledge(ctx)
	switch {
	case needsFullSync:
		return l.fullSync(ctx, at.Address, next)
	case next.ReplID != from.ReplID:
		l.importer.Log.Info("The replication source has a new replication ID", "server", at.Address)
		err = l.control("HISTORY", next.ReplID)
	}
	if err == nil {
		l.importer.Log.Info("Replication resumed without a full sync", "server", at.Address, "place", next.Offset)
	}
	return err
}

// requestStream sends PSYNC. Redis answers it only when it begins its copy, by default after five
// seconds, and sends keepalives until then. The link is not down while they arrive, unless the last
// such wait has ended in an error: a server that cannot fork keeps each attempt waiting.
func (l *sourceLink) requestStream(from redisrepl.Position, db uint32) (next redisrepl.Position, needsFullSync bool, err error) {
	i, hasWaited := l.importer, false
	l.redisLink.OnKeepAlive = func() {
		if hasWaited = true; !i.hasWaitedInVain {
			i.lastLinkUpNanos.Store(i.Clock.Mono())
		}
	}
	next, needsFullSync, err = l.redisLink.Sync(from, db)
	l.redisLink.OnKeepAlive = nil
	i.hasWaitedInVain = err != nil && (hasWaited || i.hasWaitedInVain)
	return next, needsFullSync, err
}

// control proposes the internal command FOLLOW for this run, and waits until it is applied.
func (l *sourceLink) control(verb string, args ...string) error {
	return l.importer.control(append([]string{verb, strconv.FormatUint(l.replicationRun, 10)}, args...)...)
}

// fullSync replaces all data of the group with the data of the source.
func (l *sourceLink) fullSync(ctx context.Context, source string, at redisrepl.Position) error {
	n := l.importer
	n.lag.dropSamples()
	if err := l.control("COPY"); err != nil {
		return err
	}
	l.proposedOffset = 0
	began, lastLog := time.Now(), time.Now()
	n.Log.Info("Copying the data of the replication source", "server", source)
	report, err := l.redisLink.ReadFullSync(at, func(r redisdir.Report) {
		if time.Since(lastLog) >= progressLogEvery {
			lastLog = time.Now()
			n.Log.Info("Copying the data of the replication source", "keys", r.KeyCount)
		}
	}, func(c redisdir.Command) error {
		if _, err := n.checkCommand(c); err != nil {
			return errCannotReplicate{err}
		}
		return l.propose(l.proposedOffset+1, 0, []sm.MultiCommand{{DB: uint32(c.DB), Args: c.Args}}, false)
	})
	if err == nil && report.SkippedModuleKeys > 0 {
		err = errCannotReplicate{moduleKeysError(report, "delete these keys at the source, or use `redoubt import`")}
	}
	if err == nil {
		err = l.copyIndexes(ctx, source, report.IndexNames)
	}
	if err = errors.Join(err, l.wait()); err != nil {
		return fmt.Errorf("the copy is not whole: %w", err)
	}
	err = l.control("COPIED", strconv.FormatUint(l.proposedOffset, 10), at.ReplID, strconv.FormatUint(at.Offset, 10),
		strconv.Itoa(report.SelectedDB))
	if err != nil {
		return err
	}
	l.proposedOffset = at.Offset
	l.inFullSync.Store(false)
	l.requestAck()
	n.Log.Info("Full sync complete; now replicating changes", "server", source, "keys", report.KeyCount,
		"functions", report.FunctionCount, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// stream proposes the changes that the server sends, until an error occurs.
func (l *sourceLink) stream() error {
	for {
		step, err := l.redisLink.Next()
		if err != nil {
			return err
		}
		ops := make([]sm.MultiCommand, 0, len(step.Commands))
		for _, c := range step.Commands {
			if redisdir.ChangesOnlyIndexes(c.Args) {
				ops = append(ops, l.importer.importIndexChange(c.Args)...)
				continue
			}
			spec, err := l.importer.checkCommand(c)
			if spec != nil && spec.Read != nil && spec.Write == nil { // it writes nothing here
				continue
			}
			if err != nil {
				return errCannotReplicate{err}
			}
			ops = append(ops, sm.MultiCommand{DB: uint32(c.DB), Args: c.Args})
		}
		if err := l.propose(step.EndOffset, step.SelectedDB, ops, step.WantsAck); err != nil {
			return err
		}
		if err := l.importer.reportSkippedIndexes(&l.inFlightLimiter, ops); err != nil {
			return err
		}
	}
}

// propose proposes ops as one request that advances the group from l.proposedOffset to the offset
// to. It does not wait until the request is applied. The returned error may belong to an earlier
// request. wantsAck says that the source wants an acknowledgement as soon as the request is
// applied.
func (l *sourceLink) propose(to uint64, db uint32, ops []sm.MultiCommand, wantsAck bool) error {
	size := requestOverhead
	for _, op := range ops {
		size += sm.RequestSize(op.Args)
	}
	if err := l.acquire(size); err != nil {
		return err
	}
	l.importer.proposeReplicated(size, l.replicationRun, l.proposedOffset, to, db, ops, func(reply []byte, failed bool) {
		l.recordOutcome(size, errorOf(reply, failed), wantsAck)
	})
	l.proposedOffset = to
	return nil
}

// recordOutcome records the outcome of a request, and closes the link if the request failed. It
// does not block.
func (l *sourceLink) recordOutcome(size int, err error, wantsAck bool) {
	if err != nil && !errors.Is(err, commit.ErrUndecided) {
		if strings.HasPrefix(err.Error(), "OVERTAKEN") {
			err = errOvertaken
		} else {
			err = errCannotReplicate{err}
		}
	}
	l.release(size, err)
	if err != nil {
		l.cancel()
	}
	if wantsAck {
		l.requestAck()
	}
}

// requestAck makes acknowledge report the group's offset to the source at once. It does not block.
func (l *sourceLink) requestAck() {
	select {
	case l.ackNow <- struct{}{}:
	default:
	}
}

// acknowledge regularly reports to the source the offset up to which its data is durable in the
// group. During a full sync it only sends keepalives. It returns when ctx is canceled.
func (l *sourceLink) acknowledge(ctx context.Context) {
	tick := time.NewTicker(ackEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-l.ackNow:
		}
		err := error(nil)
		if l.inFullSync.Load() {
			err = l.redisLink.KeepAlive()
		} else if at := l.importer.machine.ReplicationSource(); at.LeaderRunNumber == l.replicationRun {
			err = l.redisLink.Acknowledge(at.ReplicationOffset)
		}
		if err != nil {
			l.cancel()
		}
	}
}
