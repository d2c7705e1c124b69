package differential

// This file tests keys that expire during a run: it sets a deadline of a few milliseconds, and
// waits until it has passed on both servers.

import (
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	shortTTLMax   = 1000 // milliseconds; a deadline that is further away is not waited for
	expiryWaitMax = time.Minute
	watchedTTL    = "60" // milliseconds for a key that is watched: long enough for WATCH to see it
)

// runExpiring runs a command that gives args[1] a deadline soon, and waits until it has passed.
func (p *pair) runExpiring(c call) (want, got wire.Reply, wrong string, err error) {
	replies, err := p.both(c.args)
	if err != nil {
		return want, got, "", err
	}
	want, got = replies[0][0], replies[1][0]
	if !equal.same(want, got) {
		return want, got, "replies differ", nil
	}
	wrong, err = p.awaitExpiry(c.args[1])
	return want, got, wrong, err
}

// awaitExpiry waits until the key has expired on both servers, if its deadline is near.
func (p *pair) awaitExpiry(key string) (wrong string, err error) {
	pause := time.NewTicker(time.Millisecond)
	defer pause.Stop()
	for until := time.Now().Add(expiryWaitMax); ; {
		left, err := p.both([]string{"PTTL", key}, []string{"EXISTS", key})
		if err != nil {
			return "", err
		}
		near := func(r wire.Reply) bool { return r.Int >= 0 && r.Int <= shortTTLMax }
		if !near(left[0][0]) && !near(left[1][0]) && left[0][0].Int != -1 && left[0][0].Int == left[1][0].Int &&
			left[0][1].Int == left[1][1].Int {
			return "", nil // gone, from both
		}
		if left[0][0].Int == -1 && left[1][0].Int == -1 || left[0][0].Int > shortTTLMax && left[1][0].Int > shortTTLMax {
			return "", nil // it has no such deadline: the command failed
		}
		if time.Now().After(until) {
			return fmt.Sprintf("%s: PTTL and EXISTS are %s there and %s here", quoted(key), left[0], left[1]), nil
		}
		<-pause.C
	}
}

// runWatchedExpiring watches a key, lets its deadline pass, and looks whether the transaction runs.
func (p *pair) runWatchedExpiring(c call) (want, got wire.Reply, wrong string, err error) {
	key := c.args[1]
	replies, err := p.both([]string{"PEXPIRE", key, watchedTTL}, []string{"WATCH", key}, []string{"PTTL", key})
	if err != nil {
		return want, got, "", err
	}
	if !equal.same(replies[0][0], replies[1][0]) {
		return replies[0][0], replies[1][0], "replies differ", nil
	}
	// WATCH may have arrived after the deadline
	watchedAfterExpiry := replies[0][0].Int == 1 && (replies[0][2].Int <= 0 || replies[1][2].Int <= 0)
	if wrong, err = p.awaitExpiry(key); wrong != "" || err != nil {
		return want, got, wrong, err
	}
	replies, err = p.both([]string{"MULTI"}, []string{"EXISTS", key}, []string{"EXEC"})
	if err != nil {
		return want, got, "", err
	}
	want, got = replies[0][2], replies[1][2]
	return want, got, differs(!watchedAfterExpiry && !equal.same(want, got)), nil
}
