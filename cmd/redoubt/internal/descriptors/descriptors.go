// Package descriptors shares out the files that a process may have open. Clients can use up whatever they are given, and the log and
// the store end the process when they cannot open a file, so the server's own part is set aside first.
package descriptors

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// The server's own part, in descriptors: tables of the store, segments of the log, connections between members, probes.
const (
	ownFull  = 2048 // as many as a node with much data uses
	ownLeast = 192  // a node that works, with tables opened again and again
)

// Budget divides the file descriptors between clients and the server itself.
type Budget struct {
	Clients int64 // connections of clients at once
	Own     int64 // for all else
}

// Share raises the limit of open files, if it has to and may, and shares it out. There may be fewer clients than were asked for. The
// error means that the limit is too low for a server.
func Share(clients int64) (Budget, error) {
	limit, err := raise(clients + ownFull)
	if err != nil {
		return Budget{}, err
	}
	return divide(limit, clients)
}

// divide gives the server's own part a quarter of a small limit.
func divide(limit, clients int64) (Budget, error) {
	own := min(ownFull, max(ownLeast, limit/4))
	if limit <= own {
		return Budget{}, fmt.Errorf("the limit of open files is %d, and a server needs more than %d: raise it (ulimit -n, LimitNOFILE= of systemd)", limit, ownLeast)
	}
	clients = min(clients, limit-own)
	return Budget{Clients: clients, Own: min(ownFull, limit-clients)}, nil
}

// Room returns how many of the wanted clients there can be beside the server's own part. It raises the limit if that helps.
func (b Budget) Room(clients int64) int64 {
	limit, err := raise(clients + b.Own)
	if err != nil {
		return clients // nothing is known of a limit
	}
	return max(1, min(clients, limit-b.Own))
}

// raise makes the limit of open files at least want, or as high as this process may. It returns what the limit is then.
func raise(want int64) (int64, error) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return 0, fmt.Errorf("the limit of open files: %w", err)
	}
	if !below(limit.Cur, want) {
		return clamp(limit.Cur), nil
	}
	next := limit
	allow(&next.Cur, &next.Max, want)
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

func allow[T int64 | uint64](limit, hard *T, want int64) {
	*limit, *hard = T(want), max(T(want), *hard)
}

// clamp reads a limit. Infinity is the largest number, in either type.
func clamp[T int64 | uint64](limit T) int64 {
	const most = 1 << 40
	return int64(min(limit, most))
}
