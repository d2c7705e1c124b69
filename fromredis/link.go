package fromredis

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/fromredis/internal/redisrepl"
	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/sm"
)

// followAck is the interval at which the followed server is told the group's place in the stream.
const followAck = time.Second

var errOvertaken = errors.New("another leader follows, or a request was lost")

// followLink is a connection to the followed server. It proposes the received commands in their order, and does not wait for one request before it proposes the
// next. The first request that fails closes the connection.
type followLink struct {
	underWay
	node   *Intake
	link   *redisrepl.Link // nil if the server is a node of Redoubt: see group.go
	end    context.CancelFunc
	run    uint64
	place  uint64        // where the last proposed request ends: an offset in the stream, or, during a copy, the number of requests
	copies atomic.Bool   // a copy of all data is being received
	asked  chan struct{} // wakes acknowledge before its next tick
}

// follow connects to the server and follows it until an error occurs. It returns the error and the number of its run, and fills in tried.
func (n *Intake) follow(ctx context.Context, tried *attempt) (run uint64, err error) {
	reply, err := n.ask([]byte(" FOLLOW"), []byte("RUN"))
	if err != nil {
		return 0, err
	}
	run, err = strconv.ParseUint(strings.Trim(reply, ":\r\n"), 10, 64)
	at := n.machine.Followed()
	if err != nil || at.Run != run {
		return run, errOvertaken
	}
	source, err := n.source(at.Source)
	if err != nil {
		return run, err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	l := &followLink{node: n, end: end, run: run, place: at.Offset, asked: make(chan struct{}, 1)}
	l.begin()
	switch l.link, err = redisrepl.Dial(ctx, source); {
	case err == nil:
		err = l.followRedis(ctx, &at, tried)
	case errors.Is(err, redisrepl.ErrRedoubt):
		err = l.followGroup(ctx, source, &at, tried)
	default:
		err = l.followOtherMember(ctx, source, &at, tried, err)
	}
	if cause := l.wait(); cause != nil { // a failed request has closed the link, so err is only a consequence
		err = cause
	}
	return run, err
}

func (l *followLink) followRedis(ctx context.Context, at *sm.Followed, tried *attempt) error {
	err := l.synchronize(ctx, at, func() {
		tried.copied = l.copies.Load()
		l.connected()
	})
	if err == nil {
		began := time.Now()
		err = l.stream()
		tried.steady = !tried.copied || time.Since(began) >= steadyLink
	}
	return err
}

// connected shows the link as up.
func (l *followLink) connected() {
	l.node.link.Store(l)
	l.node.fault.Store(nil)
}

// synchronize continues the stream at the group's place. If the server can no longer do that, synchronize copies all data first. It calls connected as soon as
// the server has agreed to one of the two.
func (l *followLink) synchronize(ctx context.Context, at *sm.Followed, connected func()) error {
	var from redisrepl.Place
	if at.Phase == sm.FollowStream {
		from = redisrepl.Place{History: at.History, Offset: at.Offset}
	}
	next, whole, err := l.link.Sync(from, at.DB)
	if err != nil {
		return err
	}
	l.copies.Store(whole)
	connected()
	go l.acknowledge(ctx)
	switch {
	case whole:
		return l.copy(at.Source, next)
	case next.History != from.History:
		l.node.Log.Info("The server that is followed goes on with the history of another", "server", at.Source)
		err = l.control("HISTORY", next.History)
	}
	if err == nil {
		l.node.Log.Info("Following goes on where it was", "server", at.Source, "place", next.Offset)
	}
	return err
}

// control proposes the internal command FOLLOW for this run, and waits until it is applied.
func (l *followLink) control(verb string, args ...string) error {
	return l.node.control(append([]string{verb, strconv.FormatUint(l.run, 10)}, args...)...)
}

// copy replaces all data of the group with the data of the server.
func (l *followLink) copy(source string, at redisrepl.Place) error {
	n := l.node
	if err := l.control("COPY"); err != nil {
		return err
	}
	l.place = 0
	began, said := time.Now(), time.Now()
	n.Log.Info("Copying the data of the server that is followed", "server", source)
	report, err := l.link.Copy(at, func(r redisdir.Report) {
		if time.Since(said) >= importReport {
			said = time.Now()
			n.Log.Info("Copying the data of the server that is followed", "keys", r.Keys)
		}
	}, func(c redisdir.Command) error {
		if _, err := n.imports(c); err != nil {
			return errCannotFollow{err}
		}
		return l.propose(l.place+1, 0, []sm.Op{{DB: uint32(c.DB), Args: c.Args}}, false)
	})
	if err = errors.Join(err, l.wait()); err != nil {
		return fmt.Errorf("the copy is not whole: %w", err)
	}
	err = l.control("COPIED", strconv.FormatUint(l.place, 10), at.History, strconv.FormatUint(at.Offset, 10), strconv.Itoa(report.Selected))
	if err != nil {
		return err
	}
	l.place = at.Offset
	l.copies.Store(false)
	l.answer()
	if report.Passed > 0 {
		n.Log.Warn("Values of modules were passed over: there are no modules here", "keys", report.Passed, "among them", strings.Join(printableNames(report.Modules), " "))
	}
	n.Log.Info("The data of the server that is followed are here, and its changes follow", "server", source, "keys", report.Keys-report.Passed,
		"functions", report.Functions, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// stream proposes the changes that the server sends, until an error occurs.
func (l *followLink) stream() error {
	for {
		step, err := l.link.Next()
		if err != nil {
			return err
		}
		ops := make([]sm.Op, 0, len(step.Commands))
		for _, c := range step.Commands {
			spec, err := l.node.imports(c)
			if spec != nil && spec.Read != nil && spec.Write == nil { // it writes nothing here
				continue
			}
			if err != nil {
				return errCannotFollow{err}
			}
			ops = append(ops, sm.Op{DB: uint32(c.DB), Args: c.Args})
		}
		if err := l.propose(step.To, step.DB, ops, step.Asks); err != nil {
			return err
		}
	}
}

// propose proposes ops as one request that takes the group from l.place to the place to. It does not wait until the request is applied. The returned error may
// belong to an earlier request. asks says that the server wants an acknowledgement as soon as the request is applied.
func (l *followLink) propose(to uint64, db uint32, ops []sm.Op, asks bool) error {
	size := requestHead
	for _, op := range ops {
		size += sm.RequestSize(op.Args)
	}
	if err := l.enter(size); err != nil {
		return err
	}
	l.node.proposeFollowed(size, l.run, l.place, to, db, ops, func(reply []byte, failed bool) {
		l.noteOutcome(size, errorOf(reply, failed), asks)
	})
	l.place = to
	return nil
}

// noteOutcome notes the outcome of a request, and closes the link if the request has failed. It does not block.
func (l *followLink) noteOutcome(size int, err error, asks bool) {
	if err != nil && !errors.Is(err, commit.ErrUndecided) {
		if strings.HasPrefix(err.Error(), "OVERTAKEN") {
			err = errOvertaken
		} else {
			err = errCannotFollow{err}
		}
	}
	l.leave(size, err)
	if err != nil {
		l.end()
	}
	if asks {
		l.answer()
	}
}

// answer makes acknowledge report the group's place to the server at once. It does not block.
func (l *followLink) answer() {
	select {
	case l.asked <- struct{}{}:
	default:
	}
}

// acknowledge regularly tells the server up to which place its data are safe in the group. During a copy, it only tells the server that the link is alive. It
// returns when ctx ends.
func (l *followLink) acknowledge(ctx context.Context) {
	tick := time.NewTicker(followAck)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-l.asked:
		}
		err := error(nil)
		if l.copies.Load() {
			err = l.link.Alive()
		} else if at := l.node.machine.Followed(); at.Run == l.run {
			err = l.link.Acknowledge(at.Offset)
		}
		if err != nil {
			l.end()
		}
	}
}
