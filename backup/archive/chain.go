package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	stallTimeout   = 2 * time.Minute  // for a request without progress; enough for a part of 8 MB at 70 KB/s
	auditTimeout   = 30 * time.Minute // an audit that runs out of time continues in the next one
	auditInterval  = time.Hour
	retryPauseMax  = 10 * time.Minute // after a base or an audit has failed
	recentPeriod   = 2 * time.Minute  // a new leader looks for the newest increment in this period first
	runningStepMax = time.Minute      // an increment that covers more than this and its interval has a downtime
	unfinishedTTL  = 7 * 24 * time.Hour
)

// unknownBase is the time of a base until a verification has found it.
const unknownBase = -1

var (
	errStalled  = errors.New("the store has made no progress for " + stallTimeout.String())
	errDiverged = errors.New("it is not from this group's history, so nothing is uploaded")
)

// uploadChain is the state of one leadership with one store. Only the Uploader's goroutine uses it.
type uploadChain struct {
	uploader *Uploader
	group    groupStore

	tipHeader    *objectHeader   // of the point at which the next increment begins; nil if there is none
	tipDigests   mvcc.RowDigests // at the tip; nil if they are not known
	restartCount int             // increases when the chain needs or gets a new base
	isStopping   bool            // nothing starts in the background any more

	baseTimeMillis     int64 // log time of the base that the tip is restored from; 0 if it has none
	isVerified         bool  // the last verification has found nothing wrong
	nextVerificationAt time.Time
	verifier           task[verification]
	contentChecker     contentChecker

	nextAuditAt time.Time
	nextBaseAt  time.Time // no base starts before
	jobPause    time.Duration
	job         task[jobResult] // a base or an audit
}

type jobResult struct {
	chainRestartCount int
	isAudit           bool
	baseTimeMillis    int64 // of a base
	err               error
}

// resumeChain continues after the newest object, whichever member has uploaded it.
func resumeChain(ctx context.Context, u *Uploader, g groupStore) (*uploadChain, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, stallTimeout, errStalled)
	defer cancel()
	c := &uploadChain{uploader: u, group: g}
	newest, err := g.newest(ctx, u.o.Machine.LogTime()-recentPeriod.Milliseconds())
	if newest == nil && err == nil {
		newest, err = g.newest(ctx, 0)
	}
	if err != nil {
		return nil, err
	}
	if newest == nil {
		return c, c.checkEncryption(ctx)
	}
	if err := u.awaitReadIndex(ctx); err != nil { // so that this node has all that an earlier leader had
		return nil, err
	}
	tip, err := g.header(ctx, newest)
	isUnreadable := isDamage(err) || errors.Is(err, sm.ErrNewer)
	if err != nil && !isUnreadable {
		return nil, err
	}
	if err := u.checkHistory(newest.to, tip.RevisionSecond, !isUnreadable); err != nil {
		return nil, err
	}
	if isUnreadable {
		if err := c.checkEncryption(ctx); err != nil {
			return nil, err
		}
		c.startOver(fmt.Sprintf("%s cannot be continued: %v", g.path(newest.name()), err))
		return c, nil
	}
	c.tipHeader, c.baseTimeMillis = &tip, unknownBase
	return c, c.checkEncryption(ctx)
}

// checkHistory returns errDiverged unless this group may have been at the point where the backup
// ends. second is objectHeader.RevisionSecond, if hasSecond is set.
//
// A copy of the group soon passes that point and compacts it, and could then no longer tell. So a
// group that has diverged once continues no backup, and needs an empty location.
func (u *Uploader) checkHistory(end Point, second int64, hasSecond bool) error {
	now, err := u.o.Machine.Checkpoint()
	if err != nil {
		return err
	}
	defer now.Close()
	isPassed := end == pointOf(now) || end.precedes(pointOf(now))
	if !isPassed || u.o.HasDiverged() || hasSecond && end.Revision >= now.CompactedRev && now.SecondOf(end.Revision) != second {
		return fmt.Errorf("the backup ends at %s: %w", end, errDiverged)
	}
	return nil
}

func (u *Uploader) awaitReadIndex(ctx context.Context) error {
	done := make(chan error, 1)
	u.o.ReadIndex(func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// newest returns the newest object from a time on, or nil.
func (g groupStore) newest(ctx context.Context, since int64) (newest *backupObject, err error) {
	for _, folder := range []string{changesFolder, baseFolder} {
		list, err := g.list(ctx, folder, since)
		if err != nil {
			return nil, err
		}
		if n := len(list); n > 0 && (newest == nil || list[n-1].to.compare(newest.to) > 0) {
			newest = &list[n-1]
		}
	}
	return newest, nil
}

// startOver reports a gap, and makes the next checkpoint the beginning of a new range.
func (c *uploadChain) startOver(reason string) {
	c.tipHeader, c.tipDigests = nil, nil
	c.requireBase()
	c.uploader.reportGap(reason)
}

// requireBase disregards all bases so far, and one that is being uploaded.
func (c *uploadChain) requireBase() {
	c.baseTimeMillis, c.isVerified = 0, false
	c.restartCount++
	c.uploader.update(func(p *uploadProgress) { p.isVerified, p.verificationDueAt = false, firstVerificationDueAt() })
}

// upload stores the changes up to a checkpoint, and releases it.
func (c *uploadChain) upload(ctx context.Context, cp *checkpoint, s Settings) error {
	c.uploader.o.AwaitSync() // a single node applies before it syncs, and the backup must have nothing that the node can lose
	h := cp.header
	h.Group, h.Writer = c.group.groupID, c.uploader.o.HostName
	if c.tipHeader != nil && cp.CompactedRev > c.tipHeader.To.Revision {
		c.startOver(fmt.Sprintf("the changes after %s were compacted before they could be uploaded", c.tipHeader.To))
	}
	h.Recipients = recipientsDigest(s.Recipients)
	if c.tipHeader != nil && c.tipHeader.Recipients != h.Recipients {
		c.requireBase() // so that the newest state needs only the new keys
	}
	if c.tipHeader != nil && c.tipHeader.To != h.To {
		h.From, h.SlotsChanged = c.tipHeader.To, h.SlotsHash != c.tipHeader.SlotsHash
		var digests mvcc.RowDigests
		err := c.putDeletions(ctx, cp, s.Recipients) // first, since the next leader continues after the increment
		if err == nil {
			err = c.put(ctx, &backupObject{from: h.From, to: h.To}, &h, s.Recipients, func(w io.Writer) (err error) {
				digests, err = cp.WriteIncrement(w, h.From.Revision, c.tipDigests)
				return err
			})
		}
		if err != nil {
			cp.release()
			c.nextVerificationAt = time.Time{} // the store may come back empty
			return err
		}
		c.tipDigests = digests
	} else if c.tipHeader != nil {
		h.KeyCount = c.tipHeader.KeyCount // a newer count may include a deletion that the next increment has
	}
	c.tipHeader = &h
	c.uploader.reportUpload(cp)
	if !c.startJob(ctx, cp, s) {
		cp.release()
	}
	return nil
}

// startJob starts a base or an audit, if one is due. It reports whether the job has taken cp, which
// is the checkpoint of the tip.
func (c *uploadChain) startJob(ctx context.Context, cp *checkpoint, s Settings) (taken bool) {
	now, tip := time.Now(), *c.tipHeader
	auditDue := c.isVerified && !now.Before(c.nextAuditAt)
	isOld := c.baseTimeMillis > 0 && tip.To.Time-c.baseTimeMillis >= s.BaseInterval.Milliseconds()
	baseDue := (c.baseTimeMillis == 0 || isOld) && !now.Before(c.nextBaseAt) && cp.HasBase()
	if c.isStopping || c.job.isRunning() || !auditDue && !baseDue {
		return false
	}
	result := jobResult{chainRestartCount: c.restartCount, isAudit: auditDue}
	c.job.start(ctx, c.uploader.wake, func(ctx context.Context) jobResult {
		if auditDue {
			result.err = c.group.audit(ctx, tip.To, s)
		} else {
			result.baseTimeMillis, result.err = tip.To.Time, c.putBase(ctx, cp, tip, s.Recipients)
		}
		return result
	})
	return !auditDue
}

// putBase runs on the goroutine of a job.
func (c *uploadChain) putBase(ctx context.Context, cp *checkpoint, h objectHeader, recipients string) error {
	defer cp.release()
	h.From = Point{}
	h.Seconds = nil
	h.SlotsChanged = false
	base := backupObject{isBase: true, to: h.To}
	if err := c.put(ctx, &base, &h, recipients, cp.WriteBase); err != nil {
		return fmt.Errorf("cannot upload a base backup: %w", err)
	}
	c.uploader.o.Log.Info("Uploaded a base backup",
		"object", c.group.path(base.name()), "took", time.Since(cp.takenAt).Round(time.Millisecond))
	return nil
}

// collectJob handles the result of the job, if that has finished.
func (c *uploadChain) collectJob(s Settings) {
	r, finished := c.job.collect()
	if !finished {
		return
	}
	now := time.Now()
	if c.uploader.reportJob(r.err); r.err == nil {
		c.jobPause = 0
	} else {
		c.jobPause = min(max(2*c.jobPause, s.UploadInterval), retryPauseMax)
	}
	switch {
	case r.isAudit && r.err != nil:
		c.nextAuditAt = now.Add(c.jobPause)
	case r.isAudit:
		c.nextAuditAt = now.Add(auditInterval)
	case r.err != nil:
		c.nextBaseAt = now.Add(c.jobPause)
	case r.chainRestartCount == c.restartCount:
		c.restartCount++ // a verification that is running does not know this base
		c.baseTimeMillis = r.baseTimeMillis
		c.nextVerificationAt = now
		c.nextAuditAt = now
	}
}

// close cancels the work in the background, and waits for it.
func (c *uploadChain) close() {
	c.job.stop()
	c.verifier.stop()
}

// audit deletes expired objects.
func (g groupStore) audit(ctx context.Context, tip Point, s Settings) error {
	if s.Retention == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	c, err := g.catalog(ctx)
	if err != nil {
		return fmt.Errorf("cannot list the backup: %w", err)
	}
	if c.hasRivalHistories() {
		return errRivalHistories
	}
	if err := g.deleteExpired(ctx, c.expired(c.cutoff(tip, s.Retention, s.UploadInterval+runningStepMax))); err != nil {
		return err
	}
	for _, folder := range []string{baseFolder, changesFolder, markerFolder} {
		// This only saves space, and a bucket's policy may forbid it.
		_ = g.store.DeleteUnfinished(ctx, g.path(folder), time.Now().Add(-unfinishedTTL))
	}
	return nil
}

// put uploads an object while body writes it. It returns when body has, even if the store hangs.
// Any goroutine may call it.
func (c *uploadChain) put(ctx context.Context, o *backupObject, h *objectHeader, recipients string, body func(io.Writer) error) error {
	level := compress.Fast
	if o.isBase {
		level = compress.Small
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	defer stall.Stop()
	r, w := io.Pipe()
	defer context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })()
	stored := make(chan error, 1)
	go func() {
		err := c.group.store.Put(ctx, c.group.path(o.name()), countingReader{r, func(n int) {
			stall.Reset(stallTimeout)
			c.uploader.uploadedBytes.Add(int64(n))
		}})
		r.CloseWithError(err)
		stored <- err
	}()
	writeErr := writeObject(w, h, recipients, level, body)
	w.CloseWithError(writeErr) // after an error the store discards the object
	select {
	case err := <-stored:
		if err == nil {
			return writeErr
		} else if ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}
