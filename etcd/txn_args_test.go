package etcd

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/txn"
)

// FuzzWords checks that the command for an accepted Txn parses and contains the writes that were
// checked, even if keys and values look like keywords.
func FuzzWords(f *testing.F) {
	seed := &pb.TxnRequest{}
	err := prototext.Unmarshal([]byte(`compare {key: "THEN" range_end: "\0" target: VALUE value: "DEL"}
		success {request_put {key: "SET" value: "PREV" lease: 1}} success {request_range {key: "DEL" range_end: "END" limit: 1}}
		failure {request_txn {failure {request_delete_range {key: "END" prev_kv: true}}}} failure {request_range {key: "a" revision: 1}}`), seed)
	if err != nil {
		f.Fatal(err)
	}
	encoded, _ := proto.Marshal(seed)
	f.Add(encoded)
	f.Fuzz(func(t *testing.T, encoded []byte) {
		q := &pb.TxnRequest{}
		if proto.Unmarshal(encoded, q) != nil {
			return
		}
		all, err := (&caller{account: &accounts.Account{}}).checkTxn(q, 8)
		if err != nil {
			return
		}
		parsed, err := txn.Parse(newTxn().txn(q), txn.EtcdDialect)
		if err != nil {
			t.Fatalf("%v: %v", q, err)
		}
		writes := 0
		for _, u := range parsed.Uses(nil) {
			if u.For&acl.WriteKey != 0 {
				writes++
			}
		}
		if want := len(all.putKeys) + len(all.deletedSpans); writes != want {
			t.Errorf("%v has %d writes, and its words %d", q, want, writes)
		}
	})
}
