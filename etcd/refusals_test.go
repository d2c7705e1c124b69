package etcd_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// wantJSON sends calls, each a path and a body, and looks for a text in each reply.
func (n *node) wantJSON(token string, calls map[string]string) {
	n.T.Helper()
	for call, want := range calls {
		path, body, _ := strings.Cut(call, " ")
		q := must(http.NewRequestWithContext(n.ctx, "POST", "http://"+n.address+"/v3/"+path, strings.NewReader(body)))
		q.Header.Set("Authorization", token)
		r := must(http.DefaultClient.Do(q))
		if got := string(must(io.ReadAll(r.Body))); !strings.Contains(got, want) {
			n.T.Errorf("%s = %s, want %q in it", call, got, want)
		}
		r.Body.Close()
	}
}

func TestInvalidCallsChangeNothing(t *testing.T) {
	n := start(t)
	n.is(n.put("a", "1"), "")
	before := n.list("\x00", "\x00", 0)
	self := fmt.Sprintf(`{"ID":"%d"}`, must(n.Range(n.ctx, &pb.RangeRequest{Key: []byte("a")})).Header.MemberId)
	n.wantJSON("", map[string]string{
		`kv/range {"key":"YQ==","sort_order":9}`: "invalid sort option",
		`kv/put {}`:                              "key is not provided",
		`kv/put {"key":"YQ==","value":"YQ==","ignore_value":true}`:  "value is provided",
		`kv/put {"key":"YQ==","lease":7,"ignore_lease":true}`:       "lease is provided",
		`kv/put {"key":"YQ==","lease":-7}`:                          "lease not found",
		`kv/deleterange {"range_end":"AA=="}`:                       "key is not provided",
		`kv/txn {"success":[{}]}`:                                   "key not found",
		`lock/lock {"lease":"x"}`:                                   "invalid value",
		`election/observe {"name":7}`:                               "invalid value",
		`kv/txn {"compare":[{}]}`:                                   "key is not provided",
		`kv/txn {"compare":[{"key":"YQ==","target":9}]}`:            "unknown target",
		`election/proclaim {"leader":{"name":"Yg==","key":"Yg=="}}`: "not leader",
		`lease/grant {"ID":-7,"TTL":60}`:                            "must not be negative",
		`cluster/member/remove ` + self:                             "not enough started members",
		`cluster/member/promote ` + self:                            "can only promote a learner",
		`cluster/member/promote {"ID":7}`:                           "member not found",
		`maintenance/transfer-leadership {"targetID":7}`:            "bad leader transferee",
		`maintenance/alarm {"action":"ACTIVATE"}`:                   "only the members raise alarms",
	})
	n.is(message(pb.NewAuthClient(n.conn).AuthDisable(n.ctx, &pb.AuthDisableRequest{})),
		"redoubt: users and their rights are managed on Redis' port, by ACL SETUSER")
	n.is(n.list("\x00", "\x00", 0), before)
}

func TestWriterLearnsNoValues(t *testing.T) {
	n := start(t)
	n.Want("SET a secret", "OK")
	n.Want("ACL SETUSER u on >p %W~* +@all -raft", "OK")
	_, token := n.as("u")
	n.wantJSON(token, map[string]string{
		`kv/put {"key":"Yg=="}`:         "revision",
		`kv/deleterange {"key":"Yg=="}`: "revision",

		`kv/deleterange {"key":"YQ==","prev_kv":true}`:                                permissionDenied,
		`kv/deleterange {"key":"YQ==","range_end":"AA==","prev_kv":true}`:             permissionDenied,
		`kv/txn {"success":[{"request_delete_range":{"key":"YQ==","prev_kv":true}}]}`: permissionDenied,
		`kv/txn {"failure":[{"request_put":{"key":"YQ==","prev_kv":true}}]}`:          permissionDenied,
		`kv/txn {"compare":[{"key":"YQ==","target":"VALUE"}]}`:                        permissionDenied,
		`maintenance/alarm {"action":"DEACTIVATE"}`:                                   permissionDenied,
	})
	n.Want("GET a", `"secret"`)
}

func TestRefusedWatches(t *testing.T) {
	n := start(t)
	n.is(n.put("a", "1")+n.put("a", "2"), "")
	must(n.Compact(n.ctx, &pb.CompactionRequest{Revision: 3}))
	n.is(n.watch("a", "", -1).next(), "etcdserver: mvcc: required revision has been compacted")
	n.is(n.watch("a", "", 2).next(), "compacted 3")
	create := &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 3, WatchId: 7}
	w := n.watchWith(create)
	n.is(w.next(), "PUT a=2 2/3/2")
	must(0, w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	n.is(w.next(), "mvcc: duplicate watch ID provided on the WatchStream")
}

func TestLocksNeedPermissions(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.Run("LEASE GRANT 600000 ID 7")
	n.Want("ACL SETUSER u on >p %W~a/* ~b/* +@all -lease|grant", "OK")
	_, token := n.as("u")
	n.wantJSON(token, map[string]string{
		`lock/lock {"name":"YQ==","lease":7}`:       permissionDenied,
		`lock/lock {"name":"Yg=="}`:                 permissionDenied,
		`lock/unlock {"key":"Yw=="}`:                permissionDenied,
		`election/resign {"leader":{"key":"Yw=="}}`: permissionDenied,
		`election/leader {"name":"YQ=="}`:           permissionDenied,
		`election/observe {"name":"YQ=="}`:          permissionDenied,
	})
	n.Want("DBSIZE", "(integer) 0")

	n.Want("SET b/1 first", "OK")
	url := "http://" + n.address + "/v3/election/observe"
	request := must(http.NewRequestWithContext(n.ctx, "POST", url, strings.NewReader(`{"name":"Yg=="}`)))
	request.Header.Set("Authorization", token)
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	messages := bufio.NewReader(response.Body)
	must(messages.ReadString('\n'))
	for _, c := range [][2]string{{"FLUSHALL", `"value":"eA=="`}, {"ACL SETUSER u resetkeys", permissionDenied}} {
		n.Want(c[0], "OK")
		n.Want("SET b/2 x", "OK")
		if got, err := messages.ReadString('\n'); !strings.Contains(got, c[1]) {
			t.Errorf("after %s the observer gets %s, %v", c[0], got, err)
		}
	}
}
