package status

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/health"
)

// Scripts depend on this text. It may get more fields, and must not lose any.
const stableJSON = `{"health":"warning","summary":"This replica group serves reads only, but b is unreachable",` +
	`"revision":12,"term":3,` +
	`"alarms":[{"name":"LOST","severity":"warning","member":"b","reason":"gone"}],` +
	`"warnings":[{"members":["a","b"],"text":"x has no effect"}],"members":[` +
	`{"id":"1","name":"a","address":"10.0.0.1:6379","role":"voter","leader":true,"state":"ok","applied_index":90,"version":"0.1.0",` +
	`"memory_bytes":96468992,"disk_bytes":13631488,"stopping":false},` +
	`{"id":"2","name":"b","address":"10.0.0.1:6379","role":"learner","leader":false,"state":"lost","applied_index":null,"version":null,` +
	`"memory_bytes":null,"disk_bytes":null,"stopping":null}],` +
	`"shards":[{"id":"7","state":"ok","leader":"10.0.0.1:6379","slots":"0-16383","keys":5}],` +
	`"databases":[{"db":0,"keys":1,"bytes":2048,"protected_bytes":0},{"db":2,"keys":4,"bytes":3145728,"protected_bytes":3145728}],` +
	`"backup":{"status":"ok","age_ms":2400,"base_time":1800000000},` +
	`"replication":{"source":"10.0.0.9:6379","state":"connected","lag_ms":0}}`

func TestJSONAndAgeOfBackup(t *testing.T) {
	leader, lost := member("a", true, nil), member("b", false, errors.New("gone"))
	leader.ID, leader.IsLeader, lost.ID, lost.Role, lost.AppliedIndex = "1", true, "2", "learner", -1
	leader.ReplicationLink = health.ReplicationLink{Source: "10.0.0.9:6379", State: "connected"}
	leader.Backup = health.ParseBackup(map[string]string{
		"backup_uploading": "1", "backup_status": "ok", "backup_lag_ms": "2400", "backup_last_base_time": "1800000000",
	})
	leader.Databases = health.ParseDatabases("# Databases\r\ndatabase_0:keys=1,bytes=2048,protected_bytes=0\r\n" +
		"database_2:keys=4,bytes=3145728,protected_bytes=3145728\r\n")
	leader.Warnings, lost.Warnings = []string{"x has no effect"}, []string{"x has no effect"}
	g := Group{Revision: "12", Group: health.Group{Members: []health.Member{leader, lost}, Term: "3", HasLeader: true,
		Alarms: []health.Alarm{{Name: health.Lost, Node: "2", Member: "b", Reason: "gone"}},
		Shards: []health.Shard{{ID: "7", State: "ok", Leader: leader.Address, Slots: "0-16383", Keys: 5}}}}
	var indented, compact, text bytes.Buffer
	if err := errors.Join(g.WriteJSON(&indented), json.Compact(&compact, indented.Bytes()), g.Write(&text)); err != nil {
		t.Fatal(err)
	}
	if got := compact.String(); got != stableJSON {
		t.Errorf("the JSON is\n%s\nwant\n%s", got, stableJSON)
	}
	if !strings.Contains(text.String(), "The continuous backup is verified, and 2s old; its base is from 2027-01-15T08:00:00Z.\n"+
		"WARNING from a, b: x has no effect.\nDatabases: db2 3072 kB, db0 2 kB.\n") {
		t.Errorf("the text is\n%s", &text)
	}
}
