// Package workloads runs what job queues, rate limiters and cache frameworks send, at ten times the
// usual size, on a node with 1 GB and on redis-server. Replies and data must be equal. "go test"
// runs a third of them, and the flag -all runs all.
package workloads
