package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// A successful upload says nothing about the objects that it depends on: somebody may have emptied
// the bucket. So the leader regularly lists the objects since its base. That runs concurrently with
// a base or an audit, which may take an hour.
const (
	uploadsPerVerification = 12
	verifyPauseMin         = time.Second
	verifyPauseMax         = time.Minute
	verifyPauseFactor      = 10 // the pause is at least this many times as long as the listing
)

var errNewerObjects = errors.New("the backup has objects that are newer than this group's clock, so a copy of the group uploads to " +
	"it too: stop the copy, and give this group another backup-url")

type verification struct {
	chainRestartCount int
	baseTimeMillis    int64  // as in uploadChain
	hasOtherKeys      bool   // that base is not encrypted for the current recipients
	damage            string // describes a damaged object that the tip needs
	listingTook, took time.Duration
	err               error
	shardsErr         error // about other shards, so it does not stop retention here
}

// startVerification starts one if it is due.
func (c *uploadChain) startVerification(ctx context.Context, s Settings) {
	mayHaveBase := c.tipHeader != nil && c.baseTimeMillis != 0
	if c.isStopping || c.verifier.isRunning() || !mayHaveBase || time.Now().Before(c.nextVerificationAt) {
		return
	}
	v := verification{chainRestartCount: c.restartCount}
	tip := c.tipHeader.To
	since := c.baseTimeMillis
	if !c.isVerified { // what was wrong may be older than the base
		since = 0
	}
	c.verifier.start(ctx, c.uploader.wake, func(ctx context.Context) verification {
		began := time.Now()
		ctx, cancel := context.WithTimeout(ctx, auditTimeout)
		defer cancel()
		var base Point
		var path []*backupObject
		base, path, v.err = c.group.verify(ctx, tip, since, c.uploader.o.Machine.LogTime)
		v.baseTimeMillis = base.Time
		if base.Time > 0 && since == 0 {
			h, err := c.group.header(ctx, &backupObject{isBase: true, to: base})
			v.hasOtherKeys = err == nil && h.Recipients != recipientsDigest(s.Recipients)
		}
		v.listingTook = time.Since(began)
		if base.Time > 0 && v.err == nil {
			if v.damage, v.err = c.contentChecker.check(ctx, c.group, path); v.damage != "" {
				v.baseTimeMillis = 0
			}
			v.shardsErr = c.group.checkOtherShards(ctx, c.uploader.o.OtherShards(), s)
		}
		v.took = time.Since(began)
		return v
	})
}

// collectVerification handles the result of the verification, if that has finished.
func (c *uploadChain) collectVerification(s Settings) {
	v, finished := c.verifier.collect()
	if !finished || v.chainRestartCount != c.restartCount {
		return
	}
	if v.hasOtherKeys {
		c.requireBase()
		return
	}
	pause := max(min(uploadsPerVerification*s.UploadInterval, verifyPauseMax), verifyPauseMin, verifyPauseFactor*v.listingTook)
	c.isVerified, c.nextVerificationAt = v.err == nil && v.baseTimeMillis != 0, time.Now().Add(pause)
	if v.baseTimeMillis == unknownBase { // the listing has failed
		c.nextVerificationAt = time.Now().Add(max(min(s.UploadInterval, verifyPauseMax), verifyPauseMin))
	} else {
		c.baseTimeMillis = v.baseTimeMillis
	}
	if v.baseTimeMillis == 0 {
		c.uploader.reportGap(cmp.Or(v.damage, "the store lacks a base or an increment that the newest changes depend on"))
	}
	c.uploader.reportVerification(&v, c.nextVerificationAt.Add(v.took))
}

// verify returns the base from which the tip is restored, and the objects from there on. The base's
// Time is like baseTimeMillis. It first lists only the objects from since on. logTime returns the
// group's current time.
func (g groupStore) verify(ctx context.Context, tip Point, since int64, logTime func() int64) (
	base Point, path []*backupObject, err error,
) {
	c, err := g.catalogSince(ctx, since)
	if err != nil {
		return Point{Time: unknownBase}, nil, fmt.Errorf("cannot list the backup: %w", err)
	}
	route, ok := c.routesByPoint[tip]
	switch {
	case !ok && since > 0: // an older base may do
		return g.verify(ctx, tip, 0, logTime)
	case c.hasRivalHistories():
		err = errRivalHistories
	case ok && c.objects[len(c.objects)-1].to.Time > logTime():
		err = errNewerObjects
	}
	if ok {
		path = c.path(tip)
	}
	return route.basePoint, path, err
}

// task runs one function at a time in the background. The zero value is idle.
type task[Result any] struct {
	result chan Result // nil while it is idle
	cancel context.CancelFunc
}

func (t *task[Result]) isRunning() bool { return t.result != nil }

// start calls onDone when collect would return the result.
func (t *task[Result]) start(ctx context.Context, onDone func(), run func(context.Context) Result) {
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan Result, 1)
	t.result, t.cancel = result, cancel
	go func() {
		defer cancel()
		result <- run(ctx)
		onDone()
	}()
}

func (t *task[Result]) collect() (r Result, finished bool) {
	if len(t.result) == 0 {
		return r, false
	}
	r, t.result = <-t.result, nil
	return r, true
}

// stop cancels the function, and waits for it.
func (t *task[Result]) stop() {
	if t.isRunning() {
		t.cancel()
		<-t.result
	}
}
