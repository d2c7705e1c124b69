// Package cutoff sends every kind of read to a member that has no quorum. Only the reads that the
// client allows to be stale may succeed. The tests mostly wait for the member's read timeout.
package cutoff
