//go:build !race

// Package race tells tests whether they run under the race detector.
package race

// Enabled is true in builds with -race.
const Enabled = false
