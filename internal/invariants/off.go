//go:build !invariants

package invariants

var linked string // set with -ldflags=-X by the Makefile and by test/lib/process

// Enabled reports whether the checks are on. It never changes.
var Enabled = linked != ""
