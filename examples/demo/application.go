package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

const (
	visitInterval  = 10 * time.Millisecond
	requestTimeout = 30 * time.Second
	pageCount      = 500
)

// application caches pages and counts its visits, on one connection.
type application struct {
	conn       *client.Conn
	increments int64 // the INCRs that were acknowledged
	counter    int64 // the reply to the last of them
}

// measurement is what the application has noticed.
type measurement struct {
	requests, errors int
	pause            time.Duration // the longest time between two successful requests
}

func newApplication(address string) (*application, error) {
	conn, err := client.Dial(client.Remote{Address: address}, requestTimeout)
	return &application{conn: conn}, err
}

// runUntil serves visits until the channel has a result, which it returns.
func (a *application) runUntil(ctx context.Context, result <-chan error) (m measurement, err error) {
	lastSuccess := time.Now()
	do := func(args ...string) (reply client.Reply, ok bool) {
		reply, failure := a.conn.Do(requestTimeout, args...)
		m.requests++
		m.pause = max(m.pause, time.Since(lastSuccess))
		switch {
		case failure == nil:
			lastSuccess = time.Now()
		case client.Refused(failure):
			m.errors++
		default:
			err = failure
		}
		return reply, failure == nil
	}
	for err == nil {
		page := fmt.Sprint("page:", rand.IntN(pageCount))
		if reply, ok := do("GET", page); ok && reply.Null {
			do("SET", page, strings.Repeat("content ", 100), "EX", "60")
		}
		if reply, ok := do("INCR", "visits"); ok {
			a.increments, a.counter = a.increments+1, client.Number(reply.Text)
		}
		select {
		case <-ctx.Done():
			return m, ctx.Err()
		case outcome := <-result:
			return m, errors.Join(err, outcome)
		case <-time.After(visitInterval):
		}
	}
	return m, err
}
