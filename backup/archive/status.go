package archive

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// overdueAfter is by how much the backup may fall behind its interval before that is a problem.
const overdueAfter = 20 * time.Second

// Status is the state of continuous backup on one node.
type Status struct {
	Enabled   bool
	Uploading bool   // this node is the leader
	Problem   string // why the backup is failing, slow or incomplete; empty if it is not

	// These are set only while the node uploads.
	Revision uint64        // the newest one that was uploaded
	Lag      time.Duration // since that revision was the newest, or since this node became the leader
	BaseTime time.Time     // of the newest base; zero if there is none, or it is not known yet

	// These count since the node started.
	Gaps, Failures, Bytes int64
}

// progress is guarded by Uploader.mu.
type progress struct {
	leading   bool
	revision  uint64
	currentAt time.Time // when the last upload was the current state
	baseTime  int64

	attemptErr, jobErr error  // of the last upload or observation, and of the last base or audit
	gap                string // reason for the last gap, until a base ends it
	gaps, failures     int64
}

// Status returns the current status. Any goroutine may call it.
func (u *Uploader) Status() Status {
	settings := u.o.Settings()
	u.mu.Lock()
	p := u.progress
	u.mu.Unlock()
	s := Status{Enabled: settings.URL != "", Gaps: p.gaps, Failures: p.failures, Bytes: u.uploadedBytes.Load()}
	if !s.Enabled {
		return s
	}
	if s.Uploading = p.leading; p.leading {
		s.Revision, s.Lag = p.revision, time.Since(p.currentAt)
	}
	if p.baseTime != 0 {
		s.BaseTime = time.UnixMilli(p.baseTime)
	}
	switch {
	case p.attemptErr != nil:
		s.Problem = p.attemptErr.Error()
	case p.jobErr != nil:
		s.Problem = p.jobErr.Error()
	case p.gap != "":
		s.Problem = "the backup has a gap, which ends with the next base backup: " + p.gap
	case s.Lag > settings.Interval+overdueAfter:
		s.Problem = fmt.Sprintf("the store is slow: changes have waited for their upload for more than %s", settings.Interval+overdueAfter)
	}
	return s
}

// CompactionLimit returns the revision after which the backup needs the history. ok is false if it
// needs none. Any goroutine may call it.
func (u *Uploader) CompactionLimit(compacted uint64) (revision uint64, ok bool) {
	if u.o.Settings().URL == "" || !u.o.IsLeader() {
		return 0, false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.progress.revision == 0 { // a new leader does not know yet where the backup ends
		return compacted, true
	}
	return u.progress.revision, u.progress.revision >= compacted
}

func (u *Uploader) update(change func(*progress)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	change(&u.progress)
}

func (u *Uploader) reportRole(leading bool) {
	u.update(func(p *progress) {
		*p = progress{leading: leading, currentAt: time.Now(), gaps: p.gaps, failures: p.failures}
	})
}

func (u *Uploader) reportUpload(c *checkpoint) {
	u.update(func(p *progress) { p.revision, p.currentAt = c.Revision, c.takenAt })
}

func (u *Uploader) reportBase(baseTime int64) {
	u.update(func(p *progress) {
		if p.baseTime = baseTime; baseTime != 0 {
			p.gap = ""
		}
	})
}

func (u *Uploader) reportGap(reason string) {
	u.o.Log.Error("The continuous backup has a gap. A new base backup follows", "reason", reason)
	u.update(func(p *progress) { p.gap, p.baseTime, p.gaps = reason, 0, p.gaps+1 })
}

func (u *Uploader) reportAttempt(err error) { u.reportOutcome(&u.progress.attemptErr, err) }
func (u *Uploader) reportJob(err error)     { u.reportOutcome(&u.progress.jobErr, err) }

// reportOutcome stores an outcome in a field of u.progress. It logs the first error of a series.
func (u *Uploader) reportOutcome(field *error, err error) {
	if errors.Is(err, context.Canceled) {
		return // the node is shutting down
	}
	var previous error
	u.update(func(p *progress) {
		if previous, *field = *field, err; err != nil {
			p.failures++
		}
	})
	if err != nil && previous == nil {
		u.o.Log.Error("The continuous backup is failing, and will be retried", "err", err)
	} else if err == nil && previous != nil {
		u.o.Log.Info("The continuous backup works again")
	}
}
