package server

import (
	"context"
	"time"

	"github.com/redoubt-db/redoubt/internal/dial"
	"github.com/redoubt-db/redoubt/replica/disk"
)

// Host is what a simulation replaces of a node's machine: see docs/design/simulation.md. The zero
// value is the real machine.
type Host struct {
	// Context ends when the process counts as killed. Open then gives up waiting for the group.
	Context context.Context
	Network dial.Network

	// See replica.Options.
	RaftFS      disk.FS
	PageCacheID func(dir string) string
	LeaseClock  func() time.Duration

	StandstillClock func() time.Duration // see commit.Options
}
