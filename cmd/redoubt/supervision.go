package main

import (
	"log/slog"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/healthcheck"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/reload"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// This file has what the program does for systemd and for container engines.

// healthCheckVariable is set by the image.
const healthCheckVariable = "REDOUBT_HEALTH_CHECK"

// reloadVariable is set by the unit, to the path of a socket.
const reloadVariable = "REDOUBT_RELOAD_SOCKET"

// addressErrorDelay is how long a service waits before it fails for an address that the machine
// does not have yet, such as that of a VPN. systemd gives up after five starts within ten seconds,
// so it keeps retrying this error. A unit without that limit would also retry all permanent errors.
const addressErrorDelay = 3 * time.Second

// prepareHealthCheck returns the function that reports the container as healthy. It does so at once
// for the member of a group: Swarm publishes a name only then, and the members need each other's.
func prepareHealthCheck(set *conf.Set, logger *slog.Logger) (reportHealthy func()) {
	if os.Getenv(healthCheckVariable) == "" {
		return func() {}
	}
	reportHealthy = sync.OnceFunc(func() {
		if _, err := healthcheck.Serve(); err != nil {
			logger.Warn("The health check of the container cannot reach this process", "err", err)
		}
	})
	if set.String("join") != "" || set.String("initial-cluster") != "" || datadir.IsMember(set.String("dir")) {
		reportHealthy()
	}
	return reportHealthy
}

// answerReloads serves --reload-check until the process exits.
func answerReloads(set *conf.Set, logger *slog.Logger, defaults, args []string, isRestart bool) {
	path := os.Getenv(reloadVariable)
	if path == "" {
		return
	}
	hasChanged := reload.Watch(set, func() (*conf.Set, error) {
		next, _, err := conf.LoadOver(defaults, args, strings.NewReader(""))
		return next, err
	})
	copies := reload.FindCopies(path, set)
	if _, err := reload.Serve(path, func() (bool, error) {
		changed, err := hasChanged()
		return changed || copies.MayBeStale() || isRestart, err // the directives of the last process may hide an edit
	}); err != nil {
		logger.Warn("Each reload will restart the service", "err", err)
	}
}

// delayAddressError returns after addressErrorDelay if a startup has failed for a missing address.
func delayAddressError(err error, signals <-chan os.Signal) {
	// Not all listeners wrap the error, since their texts are those of Redis.
	if err != nil && strings.Contains(strings.ToLower(err.Error()), syscall.EADDRNOTAVAIL.Error()) {
		select {
		case <-time.After(addressErrorDelay):
		case <-signals:
		}
	}
}
