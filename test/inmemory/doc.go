// Package inmemory tests "durability memory" with whole nodes on a simulated clock: restarts of a
// minority and of a majority, the change to that mode and back, and what reaches the disk.
package inmemory
