package raftwire

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	refusalsMax        = 64              // hosts that are remembered
	refusalLogInterval = time.Hour       // after which the log names a host once more
	refusalTTL         = 5 * time.Minute // after the last attempt; a member tries again every few seconds
)

// Refusal is a host with which a TLS handshake at Raft's port failed: one side did not accept the
// other's certificate, or there was none.
type Refusal struct {
	Host   string
	Reason string
	Age    time.Duration // since the last attempt
	at     time.Time
}

// refusedError is the reason of a Refusal.
type refusedError struct{ error }

// handshakeError distinguishes a refused certificate from a broken connection, and from one that
// does not speak TLS.
func handshakeError(err error) error {
	whole := fmt.Errorf("raftwire: handshake: %w", err)
	var other tls.RecordHeaderError
	if !isNoteworthy(err) || errors.As(err, &other) || errors.Is(err, context.DeadlineExceeded) {
		return whole
	}
	return refusedError{whole}
}

// refusals keeps the log from naming a host at each of its attempts, and lists the hosts whose
// certificates were refused. The zero value is ready; any goroutine may use it.
type refusals struct {
	mu       sync.Mutex
	loggedAt map[string]time.Time // by host and error
	refused  map[string]Refusal   // by host
}

func (r *refusals) isNew(from string, err error, now time.Time) bool {
	about := hostOf(from) + " " + err.Error()
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, known := r.loggedAt[about]; known && now.Sub(last) < refusalLogInterval {
		return false
	}
	if r.loggedAt == nil || len(r.loggedAt) >= refusalsMax {
		r.loggedAt = map[string]time.Time{}
	}
	r.loggedAt[about] = now
	return true
}

// refuse records a refusal.
func (r *refusals) refuse(from string, err error, now time.Time) {
	host := hostOf(from)
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.refused[host]; !known && len(r.refused) >= refusalsMax {
		return // the first ones say enough
	}
	if r.refused == nil {
		r.refused = map[string]Refusal{}
	}
	r.refused[host] = Refusal{Host: host, Reason: err.Error(), at: now}
}

// accept clears the refusal of a host whose certificate is valid now.
func (r *refusals) accept(from string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.refused, hostOf(from))
}

func (r *refusals) list(now time.Time) (list []Refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for host, one := range r.refused {
		if now.Sub(one.at) > refusalTTL {
			delete(r.refused, host)
			continue
		}
		one.Age = now.Sub(one.at)
		list = append(list, one)
	}
	slices.SortFunc(list, func(a, b Refusal) int { return cmp.Compare(a.Host, b.Host) })
	return list
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// Refusals lists the hosts whose certificates were refused lately, in order. The owner of the
// transport logs them.
func (t *Transport) Refusals() []Refusal { return t.refused.list(t.clock()) }
