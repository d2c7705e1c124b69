package archive

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/objectstore"
	"github.com/redoubt-db/redoubt/internal/tick"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	pollInterval    = time.Second      // between two looks at the settings and the leadership
	observeInterval = 30 * time.Second // between two looks of a follower at the store
	probeInterval   = time.Hour        // between two tests whether a follower may write to the store

	probeName = "probe" // an empty object, which followers overwrite
)

// Settings are the directives of continuous backup.
type Settings struct {
	URL             string // empty if there is no continuous backup
	CredentialsFile string
	Recipients      string // public keys of age, separated by spaces; empty if nothing is encrypted
	EndsEncryption  bool   // there are no Recipients on purpose
	UploadInterval  time.Duration
	BaseInterval    time.Duration
	Retention       time.Duration // 0 deletes nothing

	otherVoterEncrypts bool
}

// Options are what an Uploader needs of its node. Any goroutine may call the functions.
type Options struct {
	Machine   *sm.Machine
	GroupID   uint64
	HostName  string
	Log       *slog.Logger
	Settings  func() Settings
	IsLeader  func() bool
	ReadIndex func(done func(error))
	AwaitSync func() // returns when the log entries of everything applied are on disk
	OpenStore func(url, credentialsFile string) (objectstore.Store, error)

	OtherShards func() []OtherShard

	// The group remembers in its log whether it has found another history in its backup.
	HasDiverged func() bool
	SetDiverged func(bool)
}

// Uploader runs continuous backup while its node is the leader. On other nodes it checks that the
// leader does. It keeps no state of its own: the store says where to continue.
type Uploader struct {
	o             Options
	cancel        context.CancelFunc
	wakeup        chan struct{}
	stopRequested chan struct{} // closed by Stop
	done          chan struct{}

	queue         checkpointQueue
	uploadedBytes atomic.Int64

	// Only the Uploader's goroutine uses these fields.
	settings      Settings   // for which store was opened
	store         groupStore // its store is nil until it is opened
	isLeader      bool
	chain         *uploadChain // nil until the leader has found the newest object
	nextAttemptAt time.Time
	staleSince    time.Time // since when a follower has found no recent object; zero if it has
	nextProbeAt   time.Time

	recipientsWereCleared bool // while the node ran, which is as deliberate as Settings.EndsEncryption

	mu       sync.Mutex
	progress uploadProgress
}

// NewUploader returns an Uploader that does nothing until Start.
func NewUploader(o Options) *Uploader {
	u := &Uploader{o: o, wakeup: make(chan struct{}, 1), stopRequested: make(chan struct{}), done: make(chan struct{})}
	u.queue.deactivate()
	return u
}

// Start starts the Uploader. Stop must follow.
func (u *Uploader) Start() {
	var ctx context.Context
	ctx, u.cancel = context.WithCancel(context.Background())
	go u.run(ctx)
}

// Stop uploads the last changes, if that takes less than grace. Wait must follow.
func (u *Uploader) Stop(grace time.Duration) {
	close(u.stopRequested)
	select {
	case <-u.done:
	case <-time.After(grace):
	}
	u.cancel()
}

// Wait returns when the Uploader has released the state.
func (u *Uploader) Wait() { <-u.done }

// BeforeCompaction is sm.Options.BeforeCompaction.
func (u *Uploader) BeforeCompaction(compacted uint64) {
	if u.queue.addBeforeCompaction(u.o.Machine, compacted) {
		u.wake()
	}
}

func (u *Uploader) wake() {
	select {
	case u.wakeup <- struct{}{}:
	default:
	}
}

func (u *Uploader) run(ctx context.Context) {
	defer close(u.done)
	defer u.resign()
	for {
		u.step(ctx)
		pause := tick.Near(pollInterval)
		if u.settings.URL != "" {
			pause = min(pause, time.Until(u.nextAttemptAt))
		}
		select {
		case <-time.After(pause):
		case <-u.wakeup:
		case <-u.stopRequested:
			if u.chain != nil && ctx.Err() == nil {
				u.chain.isStopping = true
				u.reportAttempt(u.upload(ctx, true))
			}
			return
		}
	}
}

func (u *Uploader) step(ctx context.Context) {
	s, now := u.o.Settings(), time.Now()
	leads := s.URL != "" && u.o.IsLeader()
	if s.URL != u.settings.URL || s.CredentialsFile != u.settings.CredentialsFile || leads != u.isLeader {
		u.resign()
		u.store = groupStore{}
		u.isLeader = leads
		u.nextAttemptAt = now
		u.nextProbeAt = now
		u.staleSince = time.Time{}
		u.reportRole(leads)
	}
	if s.UploadInterval < u.settings.UploadInterval {
		u.nextAttemptAt = now
	}
	u.recipientsWereCleared = s.Recipients == "" && (u.recipientsWereCleared || u.settings.Recipients != "")
	u.settings = s
	if s.URL == "" {
		return
	}
	due := !now.Before(u.nextAttemptAt)
	switch {
	case leads && due:
		u.nextAttemptAt = now.Add(s.UploadInterval)
		u.reportAttempt(u.upload(ctx, true))
	case leads && u.queue.protectedAfterRev.Load() != math.MaxUint64: // apply may have added checkpoints
		u.reportAttempt(u.upload(ctx, false))
	case !leads && due:
		isCurrent, err := u.observe(ctx)
		if u.reportObservation(isCurrent, err); isCurrent {
			u.nextAttemptAt = now.Add(observeInterval)
		} else {
			u.nextAttemptAt = now.Add(min(max(s.UploadInterval, pollInterval), observeInterval))
		}
	}
}

// resign ends the leader's work.
func (u *Uploader) resign() {
	u.queue.deactivate()
	if u.chain != nil {
		u.chain.close()
		u.chain = nil
	}
}

func (u *Uploader) openStore() error {
	if u.store.store != nil {
		return nil
	}
	store, err := u.o.OpenStore(u.settings.URL, u.settings.CredentialsFile)
	if err == nil {
		u.store = groupStore{store, u.o.GroupID}
	}
	return err
}

// upload uploads the checkpoints that wait, and if current is set, the current state.
func (u *Uploader) upload(ctx context.Context, current bool) (err error) {
	defer func() {
		if err != nil {
			u.queue.deactivate()
		}
	}()
	if u.chain == nil {
		if err := u.resume(ctx); err != nil {
			return err
		}
	}
	u.chain.collectJob(u.settings)
	u.chain.collectVerification(u.settings)
	if u.chain.startVerification(ctx, u.settings); current {
		uploaded := uint64(math.MaxUint64)
		if u.chain.tipHeader != nil {
			uploaded = u.chain.tipHeader.To.Revision
		}
		if err := u.queue.add(u.o.Machine, uploaded); err != nil {
			return err
		}
	}
	for range checkpointsMax { // apply may add them as fast as they are uploaded
		cp := u.queue.pop()
		if cp == nil {
			return nil
		}
		if err := u.chain.upload(ctx, cp, u.settings); err != nil {
			return fmt.Errorf("cannot upload changes: %w", err)
		}
	}
	u.wake()
	return nil
}

func (u *Uploader) resume(ctx context.Context) error {
	if err := u.openStore(); err != nil {
		return err
	}
	c, err := resumeChain(ctx, u, u.store)
	hasDiverged := errors.Is(err, errDiverged)
	if errors.Is(err, errNoRecipients) {
		return err
	} else if err != nil && !hasDiverged {
		return fmt.Errorf("cannot read the backup: %w", err)
	}
	if hasDiverged != u.o.HasDiverged() {
		u.o.SetDiverged(hasDiverged)
	}
	u.chain = c
	return err
}

// observe checks that some member uploads, and that this follower could take over. Log time
// advances every few seconds even without writes, and each advance is uploaded.
func (u *Uploader) observe(ctx context.Context) (isCurrent bool, err error) {
	if err := u.openStore(); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, stallTimeout, errStalled)
	defer cancel()
	newest, err := u.store.newest(ctx, u.o.Machine.LogTime()-(u.settings.UploadInterval+observeInterval).Milliseconds())
	if err != nil {
		return false, fmt.Errorf("cannot read the backup: %w", err)
	}
	if newest == nil {
		if u.staleSince.IsZero() {
			u.staleSince = time.Now()
		}
		if time.Since(u.staleSince) < observeInterval { // the leader may have started just now
			return false, nil
		}
		return false, errors.New("no recent changes are in the backup: the leader cannot upload, has another backup-url or a version " +
			"before 0.4.0, or the folder is not shared")
	}
	u.staleSince = (time.Time{})
	if time.Now().After(u.nextProbeAt) {
		if err := u.store.store.Put(ctx, u.store.path(probeName), strings.NewReader("")); err != nil {
			return false, fmt.Errorf("this member could not upload after a failover: %w", err)
		}
		u.nextProbeAt = time.Now().Add(probeInterval)
	}
	return true, nil
}
