package etcd

import (
	"bufio"
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/manual"
)

// etcdctl returns what a call prints, and its exit code.
func etcdctl(t *testing.T, address, line string) (string, int) {
	need.Program(t, "etcdctl")
	args, input, _ := strings.Cut(line, " < ")
	cmd := exec.CommandContext(within(t), "etcdctl", strings.Fields("--dial-timeout 1m --command-timeout 1m --endpoints "+address+" "+
		args)...)
	cmd.Stdin = strings.NewReader(strings.ReplaceAll(input, ";", "\n"))
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

func TestEtcdctl(t *testing.T) {
	granted := regexp.MustCompile(`lease (\w+) granted`)
	varies := regexp.MustCompile(`\{"level".*\n|"(ClusterID|MemberID|RaftTerm)".*|remaining\(\d+s\)|took = .*`)
	same(t, func(address string, note func(...any)) {
		lease := "LEASE"
		for line := range strings.Lines(string(must(os.ReadFile("testdata/etcdctl.txt")))) {
			if line[0] == '#' {
				continue
			}
			out, code := etcdctl(t, address, strings.ReplaceAll(strings.TrimSpace(line), "LEASE", lease))
			if m := granted.FindStringSubmatch(out); m != nil {
				lease = m[1]
			}
			note(line, strings.NewReplacer(lease, "LEASE", address, "ADDRESS").Replace(varies.ReplaceAllString(out, "")), code)
		}
	})
}

func patroni(t *testing.T, configuration string) string {
	need.Program(t, "patroni")
	var log bytes.Buffer
	cmd := exec.CommandContext(within(t), "/usr/bin/python3", "testdata/members.py", configuration)
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s\n%s", err, out, &log)
	}
	return string(out)
}

func TestPatroni(t *testing.T) {
	var calls string
	same(t, func(address string, note func(...any)) {
		calls = patroni(t, "etcd3:\n  host: "+address)
		for line := range strings.Lines(calls) {
			note(line)
		}
	})
	guarded := startRedoubt(t,
		strings.Fields("--requirepass other --user patroni on >secret ~/service/* +get +set +del +revision +lease")...)
	configuration := manual.Example(t, "etcd.md", "etcd3:", "10.0.0.1:2379", guarded, "10.0.0.2:2379", guarded, "10.0.0.3:2379", guarded)
	if got := patroni(t, configuration); got != calls {
		t.Errorf("as a user with few rights:\n%s\nwant\n%s", got, calls)
	}
}

func TestJSON(t *testing.T) {
	varies := regexp.MustCompile(`"(cluster_id|member_id|raft_term)":"\d+"`)
	same(t, func(address string, note func(...any)) {
		for _, c := range []struct {
			path, body string
			replies    int
		}{
			{"v3/kv/put", `{"key":"YQ==","value":"MQ==","unknown":1}`, 1},
			{"v3beta/kv/put", `{"key":"YQ==","value":"Mg==","prevKv":true}`, 1},
			{"v3/kv/range", `{"key":"AA==","range_end":"AA==","limit":"5","sort_order":"DESCEND","sort_target":2,"revision":null}`, 1},
			{"v3/kv/range", ``, 1},
			{"v3/kv/range", `{"key":"YQ==","revision":99}`, 1},
			{"v3/kv/txn", `{"compare":[{"key":"Yg==","target":"CREATE","createRevision":0}],"success":[{"requestPut":{"key":"Yg=="}}]}`, 1},
			{"v3/lease/grant", `{"TTL":600,"ID":7}`, 1},
			{"v3/lease/keepalive", `{"ID":7}`, 1},
			{"v3/lease/keepalive", `{"ID":8}`, 1},
			{"v3/lease/leases", `{}`, 1},
			{"v3/kv/lease/revoke", `{"ID":"7"}`, 1},
			{"v3/lease/revoke", `{"ID":"7"}`, 1},
			{"v3/kv/lease/timetolive", `{"ID":7}`, 1},
			{"v3/kv/deleterange", `{"key":"YQ==","prev_kv":true}`, 1},
			{"v3/watch", `{"create_request":{"key":"YQ==","start_revision":1,"prev_kv":true}}`, 2},
			{"v3/watch", `{"create_request":{"key":"Yg==","range_end":"YQ=="}}`, 1},
			{"v3/kv/compaction", `{"revision":3}`, 1},
		} {
			request := must(http.NewRequestWithContext(within(t), "POST", "http://"+address+"/"+c.path, strings.NewReader(c.body)))
			r := must(http.DefaultClient.Do(request))
			lines := bufio.NewScanner(r.Body)
			for range c.replies {
				var reply any
				lines.Scan()
				if err := json.Unmarshal(varies.ReplaceAll(lines.Bytes(), []byte(`"$1":0`)), &reply); err != nil {
					t.Fatalf("%s: %v in %q", c.path, err, lines.Text())
				}
				note(c.path, c.body, r.StatusCode, reply)
			}
			r.Body.Close()
		}
	})
}
