package server

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	diskErrorAlarmTime   = 5 * time.Minute // after the last error; long enough for an alert to fire
	diskErrorLogInterval = 10 * time.Second
)

// diskErrors logs the store's failed reads, and raises DISKERROR. Such an error is not treated as
// damage: a network volume may recover, and a cache usually has the value in memory.
type diskErrors struct {
	log *slog.Logger

	mu            sync.Mutex
	lastText      string // of the last error that raises the alarm
	lastErrorAt   time.Time
	lastLoggedAt  time.Time
	unloggedCount int
}

// record raises the alarm for an error of the disk itself. A lack of space has alarms of its own.
func (d *diskErrors) record(err error) {
	var code syscall.Errno
	if !errors.As(err, &code) || code == syscall.ENOSPC || code == syscall.EDQUOT || code == syscall.EMFILE || code == syscall.ENFILE {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastText, _, _ = strings.Cut(err.Error(), "\n")
	d.lastErrorAt = time.Now()
}

// report records and logs an error.
func (d *diskErrors) report(err error) {
	d.record(err)
	d.mu.Lock()
	d.unloggedCount++
	count, isDue := d.unloggedCount, time.Since(d.lastLoggedAt) >= diskErrorLogInterval
	if isDue {
		d.lastLoggedAt, d.unloggedCount = time.Now(), 0
	}
	d.mu.Unlock()
	if isDue {
		d.log.Error("the store could not access a file", "err", err.Error(), "times", count)
	}
}

func (d *diskErrors) reason() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.lastErrorAt) >= diskErrorAlarmTime {
		return ""
	}
	return d.lastText + "; check the disk, and repair or replace this member if the errors continue"
}
