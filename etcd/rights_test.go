package etcd_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

const (
	permissionDenied = "etcdserver: permission denied"
	invalidToken     = "etcdserver: invalid auth token"
)

func message(_ any, err error) string { return status.Convert(err).Message() }

// as returns the node with a client of etcd that has logged in with the password p, and its token.
func (n *node) as(user string) (*node, string) {
	token := must(pb.NewAuthClient(n.conn).Authenticate(n.ctx, &pb.AuthenticateRequest{Name: user, Password: "p"})).Token
	other := *n
	other.ctx = metadata.NewOutgoingContext(n.ctx, metadata.Pairs("token", token))
	return &other, token
}

func (n *node) keepAlives() pb.Lease_LeaseKeepAliveClient {
	return must(pb.NewLeaseClient(n.conn).LeaseKeepAlive(n.ctx))
}

func renew(stream pb.Lease_LeaseKeepAliveClient, id int64) string {
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv reports the error
	return message(stream.Recv())
}

func TestLeaseOfAnotherUser(t *testing.T) {
	n := start(t)
	n.Want("ACL SETUSER a on >p ~a/* db=0 +get +set +lease", "OK")
	n.Want("ACL SETUSER b on >p ~b/* %R~a/* +get +set +lease", "OK")
	n.Run("LEASE GRANT 600000 ID 7")
	a, _ := n.as("a")
	b, _ := n.as("b")
	put := func(key string) *pb.PutRequest { return &pb.PutRequest{Key: []byte(key), Lease: 7} }
	early := b.keepAlives()
	n.is(renew(early, 7), "") // the lease has no keys yet
	n.is(message(a.Put(a.ctx, put("a/1")))+message(a.Put(a.ctx, put("a/2")))+renew(a.keepAlives(), 7), "")

	n.is(renew(early, 7), permissionDenied)
	n.is(message(b.Put(b.ctx, put("b/1"))), permissionDenied)
	inner := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put("b/1")}}}}
	outer := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: inner}}}}
	n.is(message(b.Txn(b.ctx, outer)), permissionDenied)
	n.Want("EXISTS b/1", "(integer) 0")

	n.Run("SELECT 1")
	n.Run("SET a/1 v LEASE 7")
	n.is(renew(a.keepAlives(), 7), permissionDenied)
	n.Run("FLUSHDB")
	n.is(renew(a.keepAlives(), 7), "")
}

// TestLeasesBeforeAllMembersCheckThem checks that nothing is proposed which 0.3.0 does not know.
func TestLeasesBeforeAllMembersCheckThem(t *testing.T) {
	n := open(t, uint64(keyspace.SemanticsOfRelease4-1))
	n.Client = talk.Dial(t, n.redis)
	n.Want("ACL SETUSER b on >p ~b/* +set +lease +eval", "OK")
	n.Run("LEASE GRANT 600000 ID 7")
	n.Want("SET a/1 v LEASE 7", "OK")
	b, _ := n.as("b")
	n.is(message(b.Put(b.ctx, &pb.PutRequest{Key: []byte("b/1"), Lease: 7}))+renew(b.keepAlives(), 7), "")
	n.Want("AUTH b p", "OK")
	n.Want("SET b/2 v LEASE 7", "OK")
	n.Want(`EVAL "return redis.call('SET', 'b/3', 'v', 'LEASE', 7)" 0`, "OK")
}

// jsonStream is a stream of the gateway whose body stays open.
type jsonStream struct {
	requests io.Writer
	replies  *json.Decoder
}

func (n *node) openJSON(client *http.Client, url, token, first string) *jsonStream {
	body, requests := io.Pipe()
	go io.WriteString(requests, first)
	q := must(http.NewRequestWithContext(n.ctx, "POST", url, body))
	q.Header.Set("Authorization", token)
	r := must(client.Do(q))
	n.T.Cleanup(func() {
		requests.Close()
		r.Body.Close()
	})
	return &jsonStream{requests, json.NewDecoder(r.Body)}
}

// next returns the error of the next reply, or else the reply.
func (s *jsonStream) next() string {
	var reply struct {
		Result json.RawMessage
		Error  struct{ Message string }
	}
	if err := s.replies.Decode(&reply); err != nil {
		return err.Error()
	}
	return reply.Error.Message + string(reply.Result)
}

func TestStreamsEndWithTheirLogin(t *testing.T) {
	n := start(t)
	n.Run("LEASE GRANT 600000 ID 7")
	for _, c := range []struct{ user, change, want string }{
		{"u", "ACL SETUSER u resetpass >other", invalidToken},
		{"u", "ACL SETUSER u off", invalidToken},
		{"u", "ACL DELUSER u", invalidToken},
		{"", "CONFIG SET requirepass secret", "etcdserver: user name is empty"},
	} {
		n.Want("ACL SETUSER u reset on >p ~* &* +@all", "OK")
		client, token := n, ""
		if c.user != "" {
			client, token = n.as(c.user)
		}
		events, creates, renewals := client.watch("k", "", 0), client.watch("quiet", "", 0), client.keepAlives()
		jsonEvents := n.openJSON(http.DefaultClient, "http://"+n.address+"/v3/watch", token, `{"create_request":{"key":"aw=="}}`)
		jsonRenewals := n.openJSON(http.DefaultClient, "http://"+n.address+"/v3/lease/keepalive", token, `{"ID":7}`)
		n.Want("ACL SETUSER u -flushall", "OK") // the token stays valid
		if got := renew(renewals, 7) + jsonEvents.next() + jsonRenewals.next(); strings.Contains(got, "etcdserver") {
			t.Fatalf("before %s: %s", c.change, got)
		}

		n.Run(c.change)
		n.Run("SET k secret")
		create := &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 1}
		_ = creates.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}) // next reports the error
		io.WriteString(jsonRenewals.requests, `{"ID":7}`)
		for i, got := range []string{events.next(), creates.next(), renew(renewals, 7), jsonEvents.next(), jsonRenewals.next()} {
			if !strings.HasSuffix(got, c.want) {
				t.Errorf("after %s, stream %d gets %q, want %q", c.change, i, got, c.want)
			}
		}
	}
}

func TestStreamsFollowTheRights(t *testing.T) {
	n := start(t, "--etcd-progress-interval", "100")
	n.Want("ACL SETUSER u on >p ~* +@all", "OK")
	n.Run("LEASE GRANT 600000 ID 7")
	for i := range 16 {
		n.is(n.put(fmt.Sprint("k", i), strings.Repeat("x", 1<<20)), "")
	}
	u, _ := n.as("u")
	quiet, renewals := u.watch("quiet", "", 0), u.keepAlives()
	parts := must(u.RangeStream(u.ctx, &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}))
	n.is(renew(renewals, 7)+message(parts.Recv()), "")

	n.Want("ACL SETUSER u resetkeys -lease -compact", "OK")
	n.is(quiet.next(), "rpc error: code = PermissionDenied desc = "+permissionDenied)
	n.is(renew(renewals, 7), permissionDenied)
	last := ""
	for last == "" {
		last = message(parts.Recv())
	}
	n.is(last, permissionDenied)
	n.is(message(pb.NewMaintenanceClient(n.conn).Defragment(u.ctx, &pb.DefragmentRequest{})), permissionDenied)
}
