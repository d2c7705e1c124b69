package etcd

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// These tests are about the Lock and Election services.

var headerIDs = regexp.MustCompile(`"(cluster_id|member_id|raft_term)":"\d+"`)

// post returns a function that reads the next reply to a JSON request.
func post(ctx context.Context, address, path, body string) func() string {
	r, err := http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, "POST", "http://"+address+"/v3/"+path, strings.NewReader(body))))
	if err != nil {
		return func() string { return "no reply" }
	}
	lines := bufio.NewScanner(r.Body)
	return func() string {
		var reply any
		lines.Scan()
		err := json.Unmarshal(headerIDs.ReplaceAll(lines.Bytes(), []byte(`"$1":0`)), &reply)
		return fmt.Sprint(r.StatusCode, reply, err)
	}
}

func TestServicesAsJSON(t *testing.T) {
	same(t, func(address string, note func(...any)) {
		ctx, c := within(t), dial(t, address)
		events := c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(2))
		call := func(path, body string) { note(path, body, post(ctx, address, path, body)()) }
		awaitEvent := func(want string) {
			for r := range events {
				if e := r.Events[len(r.Events)-1]; e.Type.String()+" "+string(e.Kv.Key) == want {
					return
				}
			}
			t.Fatalf("no event %s", want)
		}
		waiting := func(ctx context.Context, path, body, key string) chan string {
			reply := make(chan string, 1)
			go func() { reply <- post(ctx, address, path, body)() }()
			awaitEvent("PUT " + key)
			return reply
		}
		for _, id := range []int{10, 11, 12} {
			call("lease/grant", fmt.Sprintf(`{"TTL":600,"ID":%d}`, id))
		}

		call("lock/lock", `{"name":"bA==","lease":99}`)
		call("lock/lock", `{"name":"bA==","lease":10}`)
		call("lock/lock", `{"name":"bA==","lease":10}`)
		impatient, cancel := context.WithCancel(ctx)
		waiting(impatient, "lock/lock", `{"name":"bA==","lease":11}`, "l/b")
		next := waiting(ctx, "lock/lock", `{"name":"bA==","lease":12}`, "l/c")
		cancel()
		awaitEvent("DELETE l/b")
		note("granted too early", len(next))
		call("lock/unlock", `{"key":"bC9h"}`)
		note("the next holder", <-next)

		call("election/leader", `{"name":"ZQ=="}`)
		call("election/proclaim", `{"value":"eA=="}`)
		call("election/resign", `{}`)
		call("election/campaign", `{"name":"ZQ==","lease":10,"value":"MQ=="}`)
		rev := must(c.Get(ctx, "e/a")).Kvs[0].CreateRevision
		leader := func(rev int64) string { return fmt.Sprintf(`{"name":"ZQ==","key":"ZS9h","rev":%d,"lease":10}`, rev) }
		observe := post(ctx, address, "election/observe", `{"name":"ZQ=="}`)
		note("observe", observe())
		call("election/proclaim", `{"leader":`+leader(rev)+`,"value":"Mg=="}`)
		note("observe", observe())
		call("election/campaign", `{"name":"ZQ==","lease":10,"value":"Mw=="}`)
		note("observe", observe())
		call("election/proclaim", `{"leader":`+leader(rev-1)+`,"value":"eA=="}`)
		call("election/resign", `{"leader":`+leader(rev-1)+`}`)
		next = waiting(ctx, "election/campaign", `{"name":"ZQ==","lease":11,"value":"NA=="}`, "e/b")
		call("election/leader", `{"name":"ZQ=="}`)
		call("election/resign", `{"leader":`+leader(rev)+`}`)
		note("the next leader", <-next)
		note("observe", observe())
		call("lease/revoke", `{"ID":11}`)
		call("election/campaign", `{"name":"ZQ==","lease":12,"value":"NQ=="}`)
		note("observe", observe())

		post(ctx, address, "lock/lock", `{"name":"bg=="}`)()
		lease := must(c.Get(ctx, "n/", clientv3.WithPrefix())).Kvs[0].Lease
		note("the lease of a request without one", must(c.TimeToLive(ctx, clientv3.LeaseID(lease))).GrantedTTL)
	})
}

// encode returns a message whose fields 1, 2, ... are these strings and numbers.
func encode(fields ...any) (b []byte) {
	for i, field := range fields {
		if n, ok := field.(int64); ok {
			b = protowire.AppendVarint(protowire.AppendTag(b, protowire.Number(i+1), protowire.VarintType), uint64(n))
		} else {
			b = protowire.AppendString(protowire.AppendTag(b, protowire.Number(i+1), protowire.BytesType), field.(string))
		}
	}
	return b
}

// invoke makes a gRPC call without generated code, and returns the encoded field 2 of the reply.
func invoke(ctx context.Context, c *clientv3.Client, method string, fields ...any) (second string, err error) {
	var request, reply emptypb.Empty
	request.ProtoReflect().SetUnknown(encode(fields...))
	err = c.ActiveConnection().Invoke(ctx, method, &request, &reply)
	for b := reply.ProtoReflect().GetUnknown(); len(b) > 0; {
		number, _, n := protowire.ConsumeTag(b)
		value, m := protowire.ConsumeBytes(b[n:])
		if b = b[n+m:]; number == 2 {
			second = string(value)
		}
	}
	return second, err
}

// fieldsOf returns the encoded fields of a message in a fixed order, or else the text itself.
func fieldsOf(text string) (fields []string) {
	for rest := text; rest != ""; {
		_, _, n := protowire.ConsumeField([]byte(rest))
		if n < 0 {
			return []string{text}
		}
		fields, rest = append(fields, strconv.Quote(rest[:n])), rest[n:]
	}
	return slices.Sorted(slices.Values(fields))
}

// TestWaiterLosesItsLease is not compared, because etcd 3.4 tells such a client that it has the
// lock.
func TestWaiterLosesItsLease(t *testing.T) {
	t.Parallel()
	ctx, address := within(t), startRedoubt(t)
	for _, method := range []string{"/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"} {
		holder, waiter, done := session(t, address), session(t, address), make(chan error)
		c := holder.Client()
		must(invoke(ctx, c, method, "name", int64(holder.Lease())))
		queued := c.Watch(ctx, "name/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-queued
		go func() {
			_, err := invoke(ctx, c, method, "name", int64(waiter.Lease()))
			done <- err
		}()
		<-queued
		must(0, errors.Join(waiter.Close(), holder.Close()))
		if err := <-done; err == nil || !strings.HasSuffix(err.Error(), "session is expired") {
			t.Errorf("%s: %v", method, err)
		}
	}
}

func TestServicesByGRPC(t *testing.T) {
	same(t, func(address string, note func(...any)) {
		ctx, c := within(t), dial(t, address)
		call := func(method string, fields ...any) string {
			second, err := invoke(ctx, c, method, fields...)
			note(method, fieldsOf(second), err)
			return second
		}
		post(ctx, address, "lease/grant", `{"TTL":600,"ID":10}`)()
		call("/v3lockpb.Lock/Unlock", call("/v3lockpb.Lock/Lock", "l", int64(10)))
		leader := call("/v3electionpb.Election/Campaign", "e", int64(10), "one")
		call("/v3electionpb.Election/Proclaim", leader, "two")
		call("/v3electionpb.Election/Leader", "e")
		call("/v3electionpb.Election/Resign", leader)
		call("/v3electionpb.Election/Leader", "e")
		note(must(c.Get(ctx, "", clientv3.WithPrefix())).Count)
	})
}

// TestServiceAndLibraryExcludeEachOther has users of the service and of the client library contend
// for one lock, on two members.
func TestServiceAndLibraryExcludeEachOther(t *testing.T) {
	t.Parallel()
	first, node := startRedoubtIn(t, t.TempDir())
	addresses := []string{first, startRedoubt(t, "--join", node.Addr)}
	process.Eventually(t, func() error { _, err := dial(t, addresses[1]).Get(within(t), "ready"); return err })
	ctx := within(t)
	var holders atomic.Int32
	var all sync.WaitGroup
	for i := range 6 {
		s := session(t, addresses[i%2])
		all.Go(func() {
			for range 10 {
				mutex := concurrency.NewMutex(s, "lock")
				key := fmt.Sprintf("lock/%x", s.Lease())
				if i < 4 {
					key = must(invoke(ctx, s.Client(), "/v3lockpb.Lock/Lock", "lock", int64(s.Lease())))
				} else {
					must(0, mutex.Lock(ctx))
				}
				n := holders.Add(1)
				must(s.Client().Put(ctx, "work", "done"))
				if holders.Add(-1); n != 1 {
					t.Errorf("the lock has %d holders", n)
				}
				must(invoke(ctx, s.Client(), "/v3lockpb.Lock/Unlock", key))
			}
		})
	}
	all.Wait()
}
