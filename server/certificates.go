package server

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf/tlsconf"
)

// expiryCheckInterval is how often expiry times are read if tls-auto-reload-interval is 0 or
// longer.
const expiryCheckInterval = time.Minute

// certificateStatus is what watchCertificates has found.
type certificateStatus struct {
	configChanged chan struct{} // the TLS configuration has changed
	expiries      atomic.Pointer[[]tlsconf.CertValidity]
	reloadErr     atomic.Pointer[string] // why the changed files cannot be loaded; nil if they can
}

func (c *certificateStatus) wake() {
	select {
	case c.configChanged <- struct{}{}:
	default:
	}
}

// watchCertificates reloads the TLS files of the client ports when they change, and reads the
// expiry times. Connections to other members and to a replication source read the files each time.
// It also runs during startup, since a node with an expired certificate may wait for a quorum until
// the certificate is renewed. It returns when the group stops.
func (srv *Server) watchCertificates() {
	c := &srv.certificates
	lastReload, failures := time.Now(), 0
	for {
		interval := time.Duration(srv.conf.Int("tls-auto-reload-interval")) * time.Second
		if failures > 0 || interval > 0 && time.Since(lastReload) >= interval {
			lastReload, failures = time.Now(), srv.reloadCertificates(failures)
		}
		expiries := srv.clientTLS.Expiries(srv.conf.View())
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
		case <-srv.group.Context().Done():
			return
		}
	}
}

// reloadCertificates reloads the changed files, and returns the new number of consecutive failures.
// A single failure is normal, because the certificate and its key are not replaced at the same
// moment.
func (srv *Server) reloadCertificates(failures int) int {
	reloaded, err := srv.clientTLS.Reload()
	if err != nil {
		if text := err.Error(); failures > 0 {
			srv.certificates.reloadErr.Store(&text)
		}
		return failures + 1
	}
	if srv.certificates.reloadErr.Store(nil); reloaded {
		srv.log.Info("The TLS files have changed, and new connections use them")
	}
	return 0
}

func (c *certificateStatus) list() []tlsconf.CertValidity {
	if list := c.expiries.Load(); list != nil {
		return *list
	}
	return nil
}

func (srv *Server) tlsReloadReason() string {
	if text := srv.certificates.reloadErr.Load(); text != nil {
		return "the TLS files have changed and cannot be loaded, so clients still get the previous certificate: " + *text
	}
	return ""
}

// tlsExpiryReason names the certificate that expires first, among those that need renewal.
func (srv *Server) tlsExpiryReason() string {
	now := srv.clock.WallClock()
	for _, e := range srv.certificates.list() {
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
