package archive

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	overdueAfter = 20 * time.Second // by how much an upload or a verification may be late before that is a problem
	pendingMax   = time.Minute      // how long a new leader may take for its first verification, with the base that it needs
)

// Status is the state of continuous backup on one node.
type Status struct {
	Enabled   bool
	Uploading bool   // this node is the leader
	Problem   string // why the backup is failing, slow or incomplete; empty if it is not
	// IsVerified means that the leader has found all objects that the newest state needs, or that a
	// follower has found recent ones and can write.
	IsVerified bool

	// These are set only while the node uploads.
	UploadedRevision uint64        // the newest one that was uploaded
	Lag              time.Duration // since that revision was the newest, or since this node became the leader
	NewestBaseTime   time.Time     // of the newest base; zero if there is none, or it is not known yet

	// These count since the node started.
	GapCount, FailureCount, UploadedBytes int64
}

// uploadProgress is guarded by Uploader.mu.
type uploadProgress struct {
	isLeader          bool
	uploadedRevision  uint64
	upToDateAt        time.Time // when the last upload was the current state
	baseTimeMillis    int64
	isVerified        bool
	verificationDueAt time.Time // when the next one should be complete
	verifyErr         error
	shardsErr         error

	attemptErr, jobErr     error  // of the last upload or observation, and of the last base or audit
	lastGapReason          string // reason for the last gap, until a verified base ends it
	gapCount, failureCount int64
}

// Status returns the current status. Any goroutine may call it.
func (u *Uploader) Status() Status {
	settings := u.o.Settings()
	u.mu.Lock()
	p := u.progress
	u.mu.Unlock()
	s := Status{Enabled: settings.URL != "", GapCount: p.gapCount, FailureCount: p.failureCount, UploadedBytes: u.uploadedBytes.Load()}
	if !s.Enabled {
		return s
	}
	s.Uploading, s.IsVerified = p.isLeader, p.isVerified
	if p.isLeader {
		s.UploadedRevision, s.Lag = p.uploadedRevision, time.Since(p.upToDateAt)
	}
	if p.baseTimeMillis != 0 {
		s.NewestBaseTime = time.UnixMilli(p.baseTimeMillis)
	}
	switch {
	case p.attemptErr != nil:
		s.Problem = p.attemptErr.Error()
	case p.verifyErr != nil:
		s.Problem = p.verifyErr.Error()
	case p.jobErr != nil:
		s.Problem = p.jobErr.Error()
	case p.lastGapReason != "":
		s.Problem = "the backup has a gap, which ends with the next base backup: " + p.lastGapReason
	case p.shardsErr != nil:
		s.Problem = p.shardsErr.Error()
	case s.Lag > settings.UploadInterval+overdueAfter:
		s.Problem = fmt.Sprintf("the store is slow: changes have waited for their upload for more than %s",
			settings.UploadInterval+overdueAfter)
	case !p.isLeader || time.Since(p.verificationDueAt) < overdueAfter:
	case p.isVerified:
		s.Problem = "the store is slow: the listing that verifies the backup is overdue"
	default:
		s.Problem = "no base backup is complete and verified yet, so the newest state may not be restorable"
	}
	return s
}

// CompactionLimit returns the revision after which the backup needs the history. ok is false if it
// needs none. Any goroutine may call it.
func (u *Uploader) CompactionLimit(compacted uint64) (revision uint64, ok bool) {
	if u.o.Settings().URL == "" || !u.o.IsLeader() || u.o.HasDiverged() {
		return 0, false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.progress.uploadedRevision == 0 { // a new leader does not know yet where the backup ends
		return compacted, true
	}
	return u.progress.uploadedRevision, u.progress.uploadedRevision >= compacted
}

func (u *Uploader) update(change func(*uploadProgress)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	change(&u.progress)
}

func (u *Uploader) reportRole(leading bool) {
	u.update(func(p *uploadProgress) {
		*p = uploadProgress{isLeader: leading, upToDateAt: time.Now(), gapCount: p.gapCount, failureCount: p.failureCount,
			verificationDueAt: firstVerificationDueAt()}
	})
}

func firstVerificationDueAt() time.Time { return time.Now().Add(pendingMax - overdueAfter) }

func (u *Uploader) reportUpload(c *checkpoint) {
	u.update(func(p *uploadProgress) { p.uploadedRevision, p.upToDateAt = c.Revision, c.takenAt })
}

func (u *Uploader) reportVerification(v *verification, nextDueAt time.Time) {
	u.reportOutcome(&u.progress.verifyErr, v.err)
	u.reportOutcome(&u.progress.shardsErr, v.shardsErr)
	u.update(func(p *uploadProgress) {
		if v.baseTimeMillis > 0 {
			p.baseTimeMillis = v.baseTimeMillis
			p.lastGapReason = ""
			p.isVerified = true
			p.verificationDueAt = nextDueAt
		}
	})
}

func (u *Uploader) reportObservation(isCurrent bool, err error) {
	u.reportAttempt(err)
	u.update(func(p *uploadProgress) { p.isVerified = isCurrent })
}

func (u *Uploader) reportGap(reason string) {
	u.o.Log.Error("The continuous backup has a gap. A new base backup follows", "reason", reason)
	u.update(func(p *uploadProgress) {
		p.lastGapReason = reason
		p.baseTimeMillis = 0
		p.isVerified = false
		p.gapCount++
	})
}

func (u *Uploader) reportAttempt(err error) { u.reportOutcome(&u.progress.attemptErr, err) }
func (u *Uploader) reportJob(err error)     { u.reportOutcome(&u.progress.jobErr, err) }

// reportOutcome stores an outcome in a field of u.progress. It logs the first error of a series.
func (u *Uploader) reportOutcome(field *error, err error) {
	if errors.Is(err, context.Canceled) {
		return // the node is shutting down
	}
	var previous error
	u.update(func(p *uploadProgress) {
		previous, *field = *field, err
		if err != nil {
			p.failureCount++
		}
	})
	if err != nil && previous == nil {
		u.o.Log.Error("The continuous backup is failing, and will be retried", "err", err)
	} else if err == nil && previous != nil {
		u.o.Log.Info("The continuous backup works again")
	}
}
