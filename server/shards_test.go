package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestConsoleInShard: a node that forwards the commands of clients answers those of its console
// itself. No other node knows the console's user.
func TestConsoleInShard(t *testing.T) {
	first, second := startNode(t), startNode(t)
	c := first.dial(t)
	c.Want("RAFT SHARD ADD "+second.addr(), "OK")
	c.Want("SET a 1", "OK")
	conn, err := consoleNode{first.Server}.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if r, err := conn.Do(talk.Timeout, "TYPE", "a"); r.Text != "string" {
		t.Errorf("TYPE a = %v, %v", r, err)
	}
}

// TestConsoleCoversAllShards uses the console of the first shard. The second has no metrics-port.
func TestConsoleCoversAllShards(t *testing.T) {
	t.Parallel()
	port := process.MustPort(t)
	first, second := startNode(t, "--metrics-port", fmt.Sprint(port)), startNode(t, "--node-name", "far")
	c := first.dial(t)
	c.Want("RAFT SHARD ADD "+second.addr(), "OK")
	c.Want(fmt.Sprintf("RAFT SHARD MOVE %d %s", slot.Of([]byte("user")), second.addr()), "OK")
	process.Await(t, "the move", func() bool {
		return first.shards.OwnerOf(0, []byte("user")) == members.FormatID(second.replica.Cluster())
	})
	for _, command := range []string{
		"SET user:7 near", "SET user far-value", "SET {user}hidden secret", "ACL SETUSER shop on >s ~user* +@read",
		"ACL SETUSER watcher on >w ~user* +@all",
	} {
		c.Want(command, "OK")
	}
	c.Run(fmt.Sprintf("SETRANGE {user}large %d end", 1<<20))
	ask := browserOf(t, fmt.Sprintf("http://127.0.0.1:%d/console/", port))
	if got := ask("download", `q={"key":"{user}large"}`); got != "200 "+strings.Repeat("\x00", 1<<20)+"end" {
		t.Errorf("the download has %d bytes: %.100q", len(got), got)
	}
	inSecond := `{"shard":"` + second.shards.OwnerOf(0, []byte("user")) + `"}`
	for _, step := range []struct{ name, request, has, lacks string }{
		{"keys", `{"find":"user"}`, `"lines":[{"name":{"t":"user"},"type":"string"},{"name":{"t":"user:7"},"type":"string"}]`, "MOVED"},
		{"keys", `{"find":"user"}`, `"total":4`, "missing"},
		{"keys", `{"cursor":"` + second.shards.OwnerOf(0, []byte("user")) + `:0"}`, "hidden", "user:7"},
		{"key", `{"key":"user"}`, "far-value", "error"},
		{"value", `{"key":"user:7"}`, "near", "error"},
		{"group", inSecond, `"members":[{"name":"far"`, `"error"`},
		{"slow", inSecond, `"source":"far"`, "error"},
		{"group", `{"shard":"1"}`, "Cannot query shard 1", "members"},
		{"login", `{"user":"shop","password":"s"}`, "200", "error"},
		{"keys", "{}", `"t":"user"`, "hidden"},
		{"keys", "{}", `"total":-1`, "hidden"},
		{"value", `{"key":"{user}hidden"}`, "NOPERM", "secret"},
		{"download", `q={"key":"{user}hidden"}`, "NOPERM", "secret"},
		{"group", inSecond, "+raft|members", "leader"},
		{"login", `{"user":"watcher","password":"w"}`, "200", "error"},
		{"group", inSecond, `"keys":-1,"bytes":-1`, "databases"},
	} {
		if got := ask(step.name, step.request); !strings.Contains(got, step.has) || strings.Contains(got, step.lacks) {
			t.Errorf("%+v: %.1000s", step, got)
		}
	}
	second.Close()
	if got := ask("keys", `{"find":"user"}`); !strings.Contains(got, "user:7") || !strings.Contains(got, "are missing") {
		t.Errorf("without the second shard: %s", got)
	}
}

// TestOutdatedACLFileInAnotherShard: the shards share their users, and so know each other's files.
func TestOutdatedACLFileInAnotherShard(t *testing.T) {
	t.Parallel()
	var files []string
	var admins []*testClient
	write := func(file, password string) {
		requireNoError(t, os.WriteFile(file, []byte("user app on >"+password+"\n"), 0o600))
	}
	for i := range 2 {
		files = append(files, filepath.Join(t.TempDir(), "users.acl"))
		write(files[i], "first")
		n := startNode(t, "--aclfile", files[i])
		admins = append(admins, n.dial(t))
		if i > 0 {
			admins[0].Want("RAFT SHARD ADD "+n.addr(), "OK")
		}
	}
	for i, password := range []string{"second", "third"} {
		write(files[i], password)
		admins[i].Want("ACL LOAD", "OK")
		other := admins[1-i]
		process.Await(t, "the other shard has the password", func() bool {
			return strings.Contains(other.Run("ACL GETUSER app"), acl.HashPassword([]byte(password)))
		})
		other.Contains("ACL LOAD", "out of date")
	}
}

// TestAddingShardLogsNoProblem: the first shard's other members poll the new shard before it has
// their key.
func TestAddingShardLogsNoProblem(t *testing.T) {
	t.Parallel()
	log := &talk.Log{}
	first, second := startNode(t), startNodeLogging(t, log)
	second.dial(t).Contains(`AUTH " shards" key`, "WRONGPASS")
	first.dial(t).Want("RAFT SHARD ADD "+second.addr(), "OK")
	if text := log.String(); strings.Contains(text, "wrong user name") {
		t.Errorf("the new shard has logged:\n%s", text)
	}
	second.dial(t).Contains(`AUTH " shards" key`, "WRONGPASS")
	if text := log.String(); !strings.Contains(text, "wrong user name") {
		t.Errorf("a wrong key of the shards is not logged:\n%s", text)
	}
}
