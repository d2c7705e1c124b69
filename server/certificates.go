package server

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
)

// certificateReloader keeps the TLS configurations up to date with their files, and reports
// problems with them.
type certificateReloader struct {
	conf          *conf.Set
	log           *slog.Logger
	active        *tlsconf.ActiveConfig  // Prepare and Use are only called under conf.Set's lock
	configChanged chan struct{}          // the TLS configuration has changed
	reloadErr     atomic.Pointer[string] // why the changed files cannot be loaded; nil if they can
	memberErr     atomic.Pointer[error]  // see tlsconf.ActiveConfig.NewMemberProblem; nil before the first check
	requests      <-chan os.Signal       // Options.ReloadCertificates
	peers         func() tlsconf.Peers
}

func newCertificateReloader(set *conf.Set, log *slog.Logger, peers func() tlsconf.Peers) (*certificateReloader, error) {
	active, err := tlsconf.Open(set.View())
	return &certificateReloader{conf: set, log: log, active: active, peers: peers, configChanged: make(chan struct{}, 1)}, err
}

func (c *certificateReloader) wake() {
	select {
	case c.configChanged <- struct{}{}:
	default:
	}
}

// run reloads the TLS files when they change. It also runs during startup, since a node with an
// expired certificate may wait for its group until the certificate is renewed. It returns when ctx
// is done.
func (c *certificateReloader) run(ctx context.Context) {
	lastReload, failures := time.Now(), 0
	for {
		var due <-chan time.Time
		if interval := time.Duration(c.conf.Int("tls-auto-reload-interval")) * time.Second; failures > 0 {
			due = time.After(time.Second)
		} else if interval > 0 && c.active.IsUsed() {
			due = time.After(interval - time.Since(lastReload))
		}
		select {
		case <-due:
			lastReload, failures = time.Now(), c.reload(failures)
		case <-c.requests:
			lastReload, failures = time.Now(), c.reload(failures)
		case <-c.configChanged:
		case <-ctx.Done():
			return
		}
		c.memberErr.Store(new(c.active.NewMemberProblem(c.peers())))
	}
}

// reload reloads the changed files, and returns the new number of consecutive failures.
// A single failure is normal, because the certificate and its key are not replaced at the same
// moment.
func (c *certificateReloader) reload(failures int) int {
	reloaded, err := c.active.Reload(c.peers())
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

func (c *certificateReloader) reloadReason() string {
	if text := c.reloadErr.Load(); text != nil {
		return "the TLS files have changed and cannot be loaded, so the previous certificates stay in use: " + *text
	}
	return ""
}

// refusalReason is about files that are in use: those of CONFIG SET, or the successors of files
// that have expired.
func (c *certificateReloader) refusalReason() string {
	if err := c.memberErr.Load(); err != nil && *err != nil {
		return (*err).Error()
	}
	return ""
}

// expiryReason names the certificate that expires first, among those that need renewal.
func (c *certificateReloader) expiryReason(now time.Time) string {
	for _, e := range c.active.Expiries() {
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
