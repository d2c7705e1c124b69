// Package descriptors divides the file descriptors of the process between clients and the server.
// Clients can use up whatever they are given, and the process exits when the Raft log or the store
// cannot open a file, so the server's share is reserved first.
package descriptors

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// The descriptors reserved for the server: the store's tables, log segments, connections between
// members, and probes.
const (
	reservedMax = 2048 // what a node with a large data set uses
	reservedMin = 192  // enough to work, although tables are reopened often
)

// Budget divides the file descriptors between clients and the server itself.
type Budget struct {
	ClientFDs   int64 // concurrent client connections
	ReservedFDs int64 // for everything else
}

// Allocate raises the limit of open files, if necessary and permitted, and divides it. The result
// may allow fewer clients than requested. An error means that the limit is too low for a server.
func Allocate(clients int64) (Budget, error) {
	limit, err := raiseLimit(clients + reservedMax)
	if err != nil {
		return Budget{}, err
	}
	return divide(limit, clients)
}

// divide reserves a quarter of a small limit for the server.
func divide(limit, clients int64) (Budget, error) {
	reserved := min(reservedMax, max(reservedMin, limit/4))
	if limit <= reserved {
		return Budget{}, fmt.Errorf("the limit of open files is %d, and a server needs more than %d: raise it (ulimit -n, LimitNOFILE= "+
			"of systemd)", limit, reservedMin)
	}
	clients = min(clients, limit-reserved)
	return Budget{ClientFDs: clients, ReservedFDs: min(reservedMax, limit-clients)}, nil
}

// ClientCapacity returns how many of the requested clients fit in addition to the reserved
// descriptors. It raises the limit if that helps.
func (b Budget) ClientCapacity(clients int64) int64 {
	limit, err := raiseLimit(clients + b.ReservedFDs)
	if err != nil {
		return clients // the limit is unknown
	}
	return max(1, min(clients, limit-b.ReservedFDs))
}

// raiseLimit raises the limit of open files to want, or as far as this process may. It returns the
// resulting limit.
func raiseLimit(want int64) (int64, error) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return 0, fmt.Errorf("the limit of open files: %w", err)
	}
	if !below(limit.Cur, want) {
		return clamp(limit.Cur), nil
	}
	next := limit
	setAtLeast(&next.Cur, &next.Max, want)
	err := unix.Setrlimit(unix.RLIMIT_NOFILE, &next)
	if errors.Is(err, unix.EPERM) && limit.Cur < limit.Max { // only root raises the hard limit
		next = limit
		next.Cur = limit.Max
		err = unix.Setrlimit(unix.RLIMIT_NOFILE, &next)
	}
	if err != nil {
		return clamp(limit.Cur), nil
	}
	return clamp(next.Cur), nil
}

// below, allow and clamp are generic because the type of a limit differs between systems.
func below[T int64 | uint64](limit T, want int64) bool { return limit < T(want) }

func setAtLeast[T int64 | uint64](limit, hard *T, want int64) {
	*limit, *hard = T(want), max(T(want), *hard)
}

// clamp converts a limit to int64. An infinite limit is the largest number of its type.
func clamp[T int64 | uint64](limit T) int64 {
	const ceiling = 1 << 40
	return int64(min(limit, ceiling))
}
