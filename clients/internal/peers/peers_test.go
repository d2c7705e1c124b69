package peers

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/resp"
)

// fakeMember answers calls with their first argument, and has one receiver of invalidations.
type fakeMember struct {
	dials, openConns, invalidatedKeys atomic.Int32
	isSilent, isRemoved               atomic.Bool
}

const (
	fakeNodeID     = 7
	longReplyBytes = 65 << 20 // more than a client.Conn takes by default
)

func (f *fakeMember) newClient(ctx context.Context) *Client {
	return New(Options{
		Context: ctx,
		Others: func() []Member {
			return slices.DeleteFunc([]Member{{NodeID: fakeNodeID}}, func(Member) bool { return f.isRemoved.Load() })
		},
		Dial: func(context.Context, string) (*client.Conn, error) {
			near, far := net.Pipe()
			f.dials.Add(1)
			f.openConns.Add(1)
			go f.serve(far)
			return client.NewConn(near), nil
		},
	})
}

func (f *fakeMember) serve(conn net.Conn) {
	defer f.openConns.Add(-1)
	in, receivers := client.NewConn(conn), int64(0)
	for request, err := in.Receive(); err == nil; request, err = in.Receive() {
		var args [][]byte
		for _, arg := range request.List[3:] {
			args = append(args, []byte(arg.Text))
		}
		reply := resp.OK()
		switch {
		case f.isSilent.Load():
			continue
		case len(args) == 0:
		case args[0][0] == '-':
			reply = resp.Error(string(args[0][1:]))
		case string(args[0]) == "long":
			reply = resp.Bulk(make([]byte, longReplyBytes))
		case string(args[0]) == InvalidateVerb:
			list, _ := ParseInvalidations(args[1:])
			delivered := make([]byte, len(list))
			for i, n := range list {
				if n.ReceiverID == ShortID(fakeNodeID, 1) {
					delivered[i], receivers = 1, 1
					f.invalidatedKeys.Add(int32(len(n.Keys)))
				}
			}
			reply = resp.Array(resp.Int(receivers), resp.Bulk(delivered))
		default:
			reply = resp.Bulk(args[0])
		}
		conn.Write(reply.Encode(resp.RESP2))
	}
}

func (f *fakeMember) wantConns(t *testing.T, dials, open int32) {
	t.Helper()
	if synctest.Wait(); f.dials.Load() != dials || f.openConns.Load() != open {
		t.Fatalf("%d of %d connections are open, want %d of %d", f.openConns.Load(), f.dials.Load(), open, dials)
	}
}

// A connection that stays open after the end of the context would fail the bubble.
func TestCallsReuseAndCloseConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fakeMember
		c := f.newClient(t.Context())
		call := func(want string) {
			t.Helper()
			start := time.Now()
			if got := fmt.Sprint(c.Call(c.Others(), CallTimeMax, "a")); got != want || time.Since(start) > CallTimeMax {
				t.Fatalf("Call = %s after %v, want %s", got, time.Since(start), want)
			}
		}
		for range 2 * connsPerMemberMax {
			call("[a]")
			c.Prune(c.Others())
		}
		f.wantConns(t, 1, 1)
		f.isSilent.Store(true)
		call("[]")
		f.wantConns(t, 2, 0)
		f.isSilent.Store(false)
		call("[a]")
		f.isRemoved.Store(true)
		c.Prune(c.Others())
		if f.wantConns(t, 3, 0); len(c.pools) != 0 {
			t.Error("a former member has a pool")
		}
		f.isRemoved.Store(false)
		call("[a]")
	})
}

func TestMemberWithoutTheClientIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reported []error
		c := new(fakeMember).newClient(t.Context())
		c.OnLeftOut = func(_ Member, err error) { reported = append(reported, err) }
		for _, reply := range []string{"-ERR No such client", "-LOADING", "-LOADING again"} {
			c.Call(c.Others(), CallTimeMax, reply)
		}
		if got := fmt.Sprint(reported); got != "[LOADING]" {
			t.Errorf("%s were reported, want [LOADING]", got)
		}
	})
}

func TestLinkLastsWhileItHasReceivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fakeMember
		c := f.newClient(t.Context())
		send := func(r *Receiver, keys int) bool {
			outcome := make(chan bool, 1)
			r.Send(make([]string, keys), func(delivered bool) { outcome <- delivered })
			return <-outcome
		}
		if c.Redirect(ShortID(fakeNodeID, 2)) != nil || c.Redirect(ShortID(fakeNodeID+1, 1)) != nil {
			t.Fatal("Redirect finds a client that does not exist")
		}
		<-time.After(heartbeatInterval)
		f.wantConns(t, 1, 0)

		r := c.Redirect(ShortID(fakeNodeID, 1))
		<-time.After(time.Minute)
		if keys := 2*requestArgsMax + 1; !send(r, keys) || int(f.invalidatedKeys.Load()) != keys {
			t.Fatalf("%d of %d keys were invalidated", f.invalidatedKeys.Load(), keys)
		}
		c.CloseLinks()
		if f.wantConns(t, 2, 0); send(r, 1) {
			t.Fatal("a closed link has delivered")
		}

		r = c.Redirect(ShortID(fakeNodeID, 1))
		f.isSilent.Store(true)
		<-time.After(2 * heartbeatInterval)
		if start := time.Now(); send(r, 1) || time.Since(start) > LinkSilenceMax {
			t.Fatal("a message to a silent member has not failed in time")
		}
		if f.wantConns(t, 3, 0); len(c.links) != 0 {
			t.Error("a link that has ended is still listed")
		}
	})
}

func TestRedirectRetriesOnlyAFailedLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fakeMember
		c := f.newClient(t.Context())
		if c.Redirect(ShortID(fakeNodeID, 1)) == nil || c.Redirect(ShortID(fakeNodeID, 2)) != nil {
			t.Fatal("Redirect does not find exactly the client that exists")
		}
		f.wantConns(t, 1, 1)
		f.isSilent.Store(true)
		time.AfterFunc(LinkSilenceMax/2, func() { f.isSilent.Store(false) })
		if c.Redirect(ShortID(fakeNodeID, 1)) == nil {
			t.Error("Redirect fails with the link that it has found")
		}
		f.wantConns(t, 2, 1)
	})
}

// CLIENT LIST of 200,000 clients is that long.
func TestCallTakesALongReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(fakeMember).newClient(t.Context())
		if replies := c.Call(c.Others(), CallTimeMax, "long"); len(replies) != 1 || len(replies[0]) != longReplyBytes {
			t.Error("the member is left out")
		}
	})
}

func TestCallDoesNotWaitForALostMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fakeMember
		c, isLost := f.newClient(t.Context()), false
		c.IsLost = func(uint64) bool { return isLost }
		call := func(when string, wantWait time.Duration, wantReplies int) {
			began := time.Now()
			if replies := c.Call(c.Others(), CallTimeMax, "a"); len(replies) != wantReplies || time.Since(began) != wantWait {
				t.Errorf("%s: %q after %v, want %d replies after %v", when, replies, time.Since(began), wantReplies, wantWait)
			}
			<-time.After(2 * CallTimeMax)
		}
		f.isSilent.Store(true)
		call("silent", CallTimeMax, 0)
		call("still silent", CallTimeMax, 0)
		isLost = true
		call("lost", 0, 0)
		f.isSilent.Store(false)
		call("just back", 0, 0)
		call("back", 0, 1)
	})
}
