package server

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
)

// expiryCheckInterval is how often expiry times are read if tls-auto-reload-interval is 0 or
// longer.
const expiryCheckInterval = time.Minute

// certificateReloader keeps the TLS configuration of the client ports up to date with its files,
// and knows when the node's certificates expire.
type certificateReloader struct {
	conf          *conf.Set
	log           *slog.Logger
	clientTLS     tlsconf.ActiveConfig // after startup, Prepare and Use are only called under conf.Set's lock
	configChanged chan struct{}        // the TLS configuration has changed
	expiries      atomic.Pointer[[]tlsconf.CertValidity]
	reloadErr     atomic.Pointer[string] // why the changed files cannot be loaded; nil if they can
}

func newCertificateReloader(set *conf.Set, log *slog.Logger) *certificateReloader {
	return &certificateReloader{conf: set, log: log, configChanged: make(chan struct{}, 1)}
}

func (c *certificateReloader) wake() {
	select {
	case c.configChanged <- struct{}{}:
	default:
	}
}

// run reloads the TLS files of the client ports when they change, and reads the
// expiry times. Connections to other members and to a replication source read the files each time.
// It also runs during startup, since a node with an expired certificate may wait for a quorum until
// the certificate is renewed. It returns when ctx is done.
func (c *certificateReloader) run(ctx context.Context) {
	lastReload, failures := time.Now(), 0
	for {
		interval := time.Duration(c.conf.Int("tls-auto-reload-interval")) * time.Second
		if failures > 0 || interval > 0 && time.Since(lastReload) >= interval {
			lastReload, failures = time.Now(), c.reload(failures)
		}
		expiries := c.clientTLS.Expiries(c.conf.View())
		c.expiries.Store(&expiries)
		pause := expiryCheckInterval
		if failures > 0 {
			pause = time.Second
		} else if interval > 0 && len(expiries) > 0 {
			pause = min(pause, interval-time.Since(lastReload))
		}
		select {
		case <-time.After(pause):
		case <-c.configChanged:
		case <-ctx.Done():
			return
		}
	}
}

// reload reloads the changed files, and returns the new number of consecutive failures.
// A single failure is normal, because the certificate and its key are not replaced at the same
// moment.
func (c *certificateReloader) reload(failures int) int {
	reloaded, err := c.clientTLS.Reload()
	if err != nil {
		if text := err.Error(); failures > 0 {
			c.reloadErr.Store(&text)
		}
		return failures + 1
	}
	if c.reloadErr.Store(nil); reloaded {
		c.log.Info("The TLS files have changed, and new connections use them")
	}
	return 0
}

func (c *certificateReloader) list() []tlsconf.CertValidity {
	if list := c.expiries.Load(); list != nil {
		return *list
	}
	return nil
}

func (c *certificateReloader) reloadReason() string {
	if text := c.reloadErr.Load(); text != nil {
		return "the TLS files have changed and cannot be loaded, so clients still get the previous certificate: " + *text
	}
	return ""
}

// expiryReason names the certificate that expires first, among those that need renewal.
func (c *certificateReloader) expiryReason(now time.Time) string {
	for _, e := range c.list() {
		if !e.NeedsRenewal(now) {
			continue
		}
		verb := "expires"
		if now.After(e.NotAfter) {
			verb = "expired"
		}
		return fmt.Sprintf("the certificate of %s (%s) %s at %s: replace the file", e.Directive, e.Path, verb,
			e.NotAfter.UTC().Format(time.RFC3339))
	}
	return ""
}
