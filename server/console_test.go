package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestConsoleAsksThisNode sends the page's requests, beginning with the login. The page itself is
// tested in test/outside/console.
func TestConsoleAsksThisNode(t *testing.T) {
	port := process.MustPort(t)
	var log talk.Log
	n := startNodeLogging(t, &log, "--metrics-port", fmt.Sprint(port), "--requirepass", "secret", "--node-name", "ams-1")
	address := fmt.Sprintf("http://127.0.0.1:%d/console/", port)
	if !strings.Contains(log.String(), address) {
		t.Errorf("the log does not name the console: %s", log.String())
	}
	c := n.dial(t)
	for _, args := range [][]string{{"AUTH", "secret"}, {"SET", "k", "v"}} {
		c.Send(args...)
		c.Expect("+ OK")
	}
	ask := browserOf(t, address)
	for _, q := range [][3]string{
		{"group", "{}", `401 {"node":"ams-1"`},
		{"login", `{"password":"secret"}`, `"data":true`},
		{"group", "{}", `"title":"Reads and writes work."`},
		{"group", "{}", `"text":"The web console is served"`},
		{"keys", "{}", `"lines":[{"name":{"t":"k"},"type":"string"}]`},
		{"key", `{"key":"k"}`, `"changes":[{"kind":"set","type":"string","after":{"t":"v"}}]`},
		{"value", `{"key":"k","at":"1"}`, `"text":{"t":"v"}`},
		{"value", `{"key":"k","at":"9"}`, `FUTUREREV`},
		{"slow", "{}", `"command":"SET"`},
	} {
		if got := ask(q[0], q[1]); !strings.Contains(got, q[2]) {
			t.Errorf("%s %s: %.3000s\nwant %s", q[0], q[1], got, q[2])
		}
	}
	process.Await(t, "the console's connections end", func() bool { return n.clients.Count().ConnectedClients == 1 })
}

// TestTimesOfRevisionsOutliveARestart: otherwise the console would show no times for earlier
// writes.
func TestTimesOfRevisionsOutliveARestart(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, "--dir", dir)
	n.dial(t).Want("SET k v", "OK")
	made := consoleNode{n.Server}.Origin(1).UnixSecond
	if err := n.Close(); err != nil || made == 0 {
		t.Fatalf("revision 1 was made in second %d: %v", made, err)
	}
	n = startNode(t, "--dir", dir)
	n.dial(t).Want("SET k w", "OK")
	node, last := consoleNode{n.Server}, n.revision()
	if got := node.Origin(1).UnixSecond; got != made || node.Origin(2).UnixSecond < made ||
		node.Origin(last+1).UnixSecond != 0 ||
		node.RevisionAt(made-1) != 0 || node.RevisionAt(made+100) != last {
		t.Errorf("after a restart revision 1 was made in second %d and the next in %d, want %d; %d is the last of that time",
			got, node.Origin(2).UnixSecond, made, node.RevisionAt(made+100))
	}
}

// browserOf returns a function that asks a console as its page does, and returns the status and the
// answer.
func browserOf(t *testing.T, address string) func(name, request string) string {
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Jar: jar}
	return func(name, request string) string {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), "POST", address+name, strings.NewReader(request))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Origin", address[:len(address)-len("/console/")])
		answer, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		b, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(answer.StatusCode, " ", string(b))
	}
}

func TestConsoleEnforcesPermissions(t *testing.T) {
	port := process.MustPort(t)
	c := startNode(t, "--metrics-port", fmt.Sprint(port), "--slowlog-log-slower-than", "0").dial(t)
	ask := browserOf(t, fmt.Sprintf("http://127.0.0.1:%d/console/", port))
	for _, command := range []string{"SET hidden:1 hidden-value", "SET open:1 plain", "SET open:2 x", "COMPACT 3",
		"ACL SETUSER boss on >b ~* &* +@all", "AUTH boss b",
		"ACL SETUSER default resetkeys ~open:* -@admin", "ACL SETUSER shop on >s ~open:* %W~hidden:* +@read +history"} {
		c.Want(command, "OK")
	}
	for _, step := range []struct{ rules, name, request, has, lacks string }{ // rules are given to shop first
		{"", "key", `{"key":"hidden:1"}`, "NOPERM", "hidden"},
		{"", "login", `{"user":"boss","password":"b"}`, "200", "error"},
		{"", "value", `{"key":"hidden:1"}`, "hidden-value", "error"},
		{"", "logout", "{}", "200", "error"},
		{"", "value", `{"key":"hidden:1"}`, `"user":"default"`, "hidden"},
		{"", "login", `{"user":"shop","password":"s"}`, "200", "error"},
		{"", "keys", "{}", "open:1", "hidden"},
		{"", "keys", `{"find":"hidden:1"}`, `"user":"shop"`, "hidden"},
		{"", "keys", `{"db":1}`, "NOPERM", "lines"},
		{"", "key", `{"key":"hidden:1"}`, "NOPERM", "hidden"},
		{"", "key", `{"key":"open:1"}`, "plain", "error"},
		{"", "value", `{"key":"hidden:1","at":"3"}`, "NOPERM", "hidden"},
		{"", "value", `{"key":"open:1","at":"2"}`, "plain", "COMPACTED"},
		{"", "download", `q={"key":"hidden:1"}`, "NOPERM", "hidden"},
		{"", "download", `q={"key":"open:1"}`, "200 plain", "NOPERM"},
		{"", "slow", "{}", "+slowlog|get", "hidden"},
		{"", "group", "{}", "+raft|members", "leader"},
		{"+slowlog|get", "slow", "{}", `"usage":null`, "+slowlog|get"},
		{"+info +raft", "group", "{}", `"log":null`, `"load"`},
		{"+monitor +config|get", "group", "{}", `"load"`, `"free":""`},
		{"-scan -dbsize", "keys", `{"find":"open:1"}`, `"exact"`, `"total":3`},
		{"-history", "key", `{"key":"open:1"}`, "+history", "plain"},
		{"off", "keys", "{}", "the user is disabled", "open:1"},
		{"", "login", `{"user":"shop","password":"s"}`, "403", "true"},
	} {
		c.Want("ACL SETUSER shop "+step.rules, "OK")
		if got := ask(step.name, step.request); !strings.Contains(got, step.has) || strings.Contains(got, step.lacks) {
			t.Errorf("%+v: %.1000s", step, got)
		}
	}
}
