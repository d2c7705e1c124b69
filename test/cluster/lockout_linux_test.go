package cluster

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// machineFiles are the credentials in a copy of a member's files.
type machineFiles struct {
	*initGroup
	folder                   string
	certificate              tls.Certificate
	groupKey                 groupkey.Key
	joinPassword, membersKey string
}

func (g *initGroup) readMachine(folder string) *machineFiles {
	g.t.Helper()
	m := &machineFiles{initGroup: g, folder: folder}
	var err error
	if m.certificate, err = tls.LoadX509KeyPair(filepath.Join(folder, "node.crt"), filepath.Join(folder, "node.key")); err != nil {
		g.t.Fatal(err)
	}
	if m.groupKey, err = groupkey.Parse(m.find(`(?m)^key (required .*)$`)); err != nil {
		g.t.Fatal(err)
	}
	m.joinPassword, m.membersKey = m.find(`(?m)^join-password "?(\w+)`), m.find(`(?s) members.{1,6}?([0-9a-f]{64})`)
	return m
}

// find returns the group of a pattern in any of the files.
func (m *machineFiles) find(pattern string) (found string) {
	m.t.Helper()
	_ = filepath.WalkDir(m.folder, func(path string, _ fs.DirEntry, _ error) error {
		text, _ := os.ReadFile(path)
		if match := regexp.MustCompile(pattern).FindSubmatch(text); match != nil {
			found = string(match[1])
			return fs.SkipAll
		}
		return nil
	})
	if found == "" {
		m.t.Fatalf("no file has %s", pattern)
	}
	return found
}

func (m *machineFiles) tlsConfig(protocols ...string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(m.read(m.dir, "ca.crt")))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{m.certificate}, NextProtos: protocols}
}

// send returns a connection on which it has sent some text, or nil.
func (m *machineFiles) send(address string, config *tls.Config, text string) *tls.Conn {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: talk.Timeout}, "tcp", address, config)
	if err != nil {
		return nil
	}
	m.t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(talk.Timeout))
	_, _ = io.WriteString(conn, text)
	return conn
}

func receives(conn *tls.Conn, want []byte) bool {
	if conn == nil {
		return false
	}
	got := make([]byte, len(want))
	_, _ = io.ReadFull(conn, got)
	return bytes.Equal(got, want)
}

// logIn logs in as a member does, with its certificate. It returns nil if that fails.
func (m *machineFiles) logIn(host, port, user, password string) *tls.Conn {
	conn := m.send(m.address(host, port), m.tlsConfig("redoubt-member-1"), fmt.Sprintf("AUTH %q %q\r\n", user, password))
	if !receives(conn, []byte("+OK\r\n")) {
		return nil
	}
	return conn
}

// proveKey returns a connection to a Raft port, or nil.
func (m *machineFiles) proveKey(host string) *tls.Conn {
	conn := m.send(m.address(host, "raft-port"), m.tlsConfig("redoubt-raft-1"), "")
	if conn == nil {
		return nil
	}
	state := conn.ConnectionState()
	challenge, _ := state.ExportKeyingMaterial("EXPORTER-redoubt-raft-1", nil, groupkey.ProofBytes)
	if _, _ = conn.Write(m.groupKey.Prove("dialer", challenge)); !receives(conn, m.groupKey.Prove("listener", challenge)) {
		return nil
	}
	return conn
}

func (m *machineFiles) post(host, port, path, body, token string) bool {
	request, _ := http.NewRequest(http.MethodPost, "https://"+m.address(host, port)+path, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	if port == "metrics-port" {
		request.Header.Set("Origin", "https://"+request.Host)
	}
	if token != "" {
		request.Header.Set("Authorization", token)
	}
	client := http.Client{Timeout: talk.Timeout, Transport: &http.Transport{TLSClientConfig: m.tlsConfig("http/1.1")}}
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

// idsOf returns a running member's IDs, as its login has them.
func (g *initGroup) idsOf(host string) string {
	info := strings.Fields(g.ask(host, "RAFT", "INFO"))
	node, _ := strconv.ParseUint(info[1], 16, 64)
	group, _ := strconv.ParseUint(info[3], 16, 64)
	return fmt.Sprint(group, node)
}

// tryAll tries each credential at each port of a host, and returns what has worked.
func (m *machineFiles) tryAll(host string) map[string]bool {
	works := map[string]bool{"the group's key at raft-port": m.proveKey(host) != nil}
	for name, login := range map[string][2]string{
		"join-password":                      {"member", m.joinPassword},
		"the members' key":                   {" members", m.membersKey},
		"the members' key with a voter's ID": {" members", m.membersKey + " " + m.idsOf(m.voters[0])},
	} {
		for port := range m.ports {
			reply := m.cli(host, port, "--cert", filepath.Join(m.folder, "node.crt"), "--key", filepath.Join(m.folder, "node.key"),
				"AUTH", login[0], login[1])
			works[name+" by redis-cli at "+port] = reply == "OK"
			works[name+" with the certificate at "+port] = m.logIn(host, port, login[0], login[1]) != nil
		}
		works[name+" by JSON at etcd-port"] = m.post(host, "etcd-port", "/v3/auth/authenticate",
			fmt.Sprintf(`{"name":%q,"password":%q}`, login[0], login[1]), "")
	}
	works["join-password at the console"] = m.post(host, "metrics-port", "/console/login",
		fmt.Sprintf(`{"user":"member","password":%q}`, m.joinPassword), "")
	// The state has the hash of each password.
	mac := hmac.New(sha256.New, []byte(m.membersKey))
	mac.Write([]byte("token default " + acl.HashPassword([]byte(m.read(m.dir, "password")))))
	token := base64.RawURLEncoding.EncodeToString([]byte("default")) + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
	works["a token of the members' key at etcd-port"] = m.post(host, "etcd-port", "/v3/kv/range", `{"key":"aw=="}`, token)
	return works
}

func (m *machineFiles) expectNothingWorks(when string) {
	m.t.Helper()
	for _, host := range m.voters {
		for attempt, works := range m.tryAll(host) {
			if works {
				m.t.Errorf("%s, %s accepts %s", when, host, attempt)
			}
		}
	}
}

// expectProgramStaysOut starts the program on the files, with and without their data.
func (m *machineFiles) expectProgramStaysOut(host string) {
	m.t.Helper()
	for _, hasData := range []bool{true, false} {
		folder := m.copyFolder(m.folder)
		if !hasData {
			_ = os.RemoveAll(filepath.Join(folder, "data"))
		}
		s := m.launch(host, folder)
		process.Await(m.t, "the program says that it is refused", func() bool { return strings.Contains(s.Tail(), "bad certificate") })
		if got := m.ask(host, "GET", "secret"); got == "new" {
			m.t.Error("the program has a value that was written after the lock-out")
		}
		s.Kill()
	}
}

func expectClosed(t *testing.T, conns map[string]*tls.Conn) {
	t.Helper()
	for name, conn := range conns {
		_ = conn.SetDeadline(time.Now().Add(talk.Timeout))
		if _, err := io.Copy(io.Discard, conn); os.IsTimeout(err) {
			t.Errorf("%s stays open", name)
		}
	}
}

func TestFilesOfALockedOutMachineAreWorthNothing(t *testing.T) {
	t.Parallel()
	g := formInitGroup(t)
	one, two, gone := g.voters[0], g.voters[1], g.voters[2]
	g.await(one, "OK", "ACL", "SETUSER", "member", "+raft") // as release 0.13.0 has written it
	g.servers[gone].Kill()
	m := g.readMachine(g.copyFolder(filepath.Join(g.dir, gone)))
	g.launch(gone, m.copyFolder(m.folder))
	g.awaitMembers(3, 1)

	before := m.tryAll(one)
	for _, attempt := range []string{
		"the group's key at raft-port", "join-password by redis-cli at tls-port", "join-password with the certificate at tls-port",
		"join-password by redis-cli at sentinel-port", "join-password by JSON at etcd-port", "join-password at the console",
		"the members' key by redis-cli at tls-port", "the members' key with a voter's ID with the certificate at tls-port",
		"a token of the members' key at etcd-port",
	} {
		if !before[attempt] {
			t.Fatalf("%s fails already before the lock-out, so the test would show nothing", attempt)
		}
	}
	open := map[string]*tls.Conn{
		"a member's login":                   m.logIn(one, "tls-port", " members", m.membersKey+" "+g.idsOf(two)),
		"a join login":                       m.logIn(two, "tls-port", "member", m.joinPassword),
		"a join login without a certificate": m.send(g.address(one, "tls-port"), m.tlsConfig(), "AUTH member "+m.joinPassword+"\r\n"),
	}

	g.runInit("--remove", gone)
	g.voters = g.voters[:2]
	revoke := []string{"RAFT", "REVOKE", g.address(gone, "tls-port"), g.read(g.dir, "revoked-keys")}
	g.await(gone, "ERR a member cannot lock itself out", revoke...)
	g.await(one, "ERR the member at "+revoke[2]+" has that key", "RAFT", "REVOKE", "mistyped:6379", revoke[3])
	g.await(one, `ERR "abc" is not the SHA-256 hash`, "RAFT", "REVOKE", revoke[2], "abc")
	g.await(one, "ERR that is the hash of empty input", "RAFT", "REVOKE", revoke[2], fmt.Sprintf("%x", sha256.Sum256(nil)))
	wrongKey := strings.Repeat("1", 64)
	g.await(one, "ERR that member would keep a valid key: also give "+revoke[3], "RAFT", "REVOKE", revoke[2], wrongKey)
	g.await(initLocal, "ERR a local member does not know", revoke...)
	g.servers[initLocal].Kill() // it misses the revocation
	g.await(one, "OK", revoke...)
	expectClosed(t, open)
	g.await(two, "OK", revoke...)
	g.await(one, "OK", "SET", "secret", "new")
	m.expectNothingWorks("after the lock-out")
	g.servers[gone].Kill()
	m.expectProgramStaysOut(gone)

	g.launch(initLocal, filepath.Join(g.dir, initLocal))
	g.await(initLocal, "new", "GET", "secret")
	g.servers[initLocal].Kill()

	// The files of the voters do not have the key in the first round, so the log must.
	for i, lost := range [][]string{{two}, {one, two}} {
		for _, host := range lost {
			g.servers[host].Kill()
			_ = os.RemoveAll(filepath.Join(g.dir, host, "data"))
		}
		for j, host := range lost {
			g.launch(host, filepath.Join(g.dir, host), "--tls-revoked-keys", []string{"", g.read(g.dir, "revoked-keys")}[i])
			if j+1 < len(lost) { // it waits for the other one
				g.await(host, "LOADING", "GET", "k")
				if got := g.cli(host, "tls-port", "AUTH", "member", m.joinPassword); got == "OK" {
					t.Error("a voter without data accepts join-password without a certificate")
				}
			}
		}
		g.awaitMembers(2, 0)
		m.expectNothingWorks(fmt.Sprint("after the loss of the disks of ", lost))
	}

	// A member without the directive learns the keys from the new group.
	_ = os.RemoveAll(filepath.Join(g.dir, initLocal, "data"))
	g.launch(initLocal, filepath.Join(g.dir, initLocal), "--tls-revoked-keys", "")
	g.await(initLocal, "OK", "SET", "k", "v")
	g.await(initLocal, "WRONGPASS", "AUTH", "member", m.joinPassword)
}

func TestLockOutAcrossShards(t *testing.T) {
	t.Parallel()
	const first, second, gone = "127.0.9.1", "127.0.9.2", "127.0.9.3"
	g := newInitGroup(t, first, second, gone)
	g.ports["etcd-port"], g.ports["sentinel-port"] = "0", "0" // shards have neither
	machine := g.copyFolder(filepath.Join(g.dir, gone))
	g.runInit("--remove", gone)
	key, target := g.read(g.dir, "revoked-keys"), g.address(gone, "tls-port")
	g.voters = []string{second, gone}
	g.launch(second, filepath.Join(g.dir, second), "--tls-revoked-keys", "")
	g.launch(gone, machine)
	g.await(second, "user default", "ACL", "LIST") // a new shard must have no keys
	g.voters = []string{first}
	g.launch(first, filepath.Join(g.dir, first), "--tls-revoked-keys", "")
	for _, host := range []string{first, second} {
		g.await(host, "OK", "ACL", "SETUSER", "member", "+raft")
	}
	g.await(first, "OK", "RAFT", "SHARD", "ADD", g.address(second, "tls-port"))

	g.await(first, "ERR the member at "+target+" belongs to another shard", "RAFT", "REVOKE", target, key, "FORCE")
	g.await(first, "ERR the member at "+target+" has that key", "RAFT", "REVOKE", "its-name", key)
	// A wrong report of its keys does not save a member.
	g.await(second, "OK", "RAFT", "REVOKE", target, strings.Repeat("1", 64), "FORCE")
	g.await(second, "OK", "RAFT", "REVOKE", target, key)
	for _, host := range []string{first, second} {
		g.await(host, "WRONGPASS", "AUTH", "member", g.read(g.dir, "member-password"))
		g.await(host, "OK", "ACL", "SETUSER", "shop", "on")
	}
}

func TestDirectiveRevokesNoKeyOfAVoter(t *testing.T) {
	t.Parallel()
	g := formInitGroup(t)
	one, two := g.voters[0], g.voters[1]
	g.runInit("--remove", g.voters[2]) // and RAFT REVOKE is forgotten
	g.await(two, "OK", "RAFT", "TRANSFER", g.address(two, "tls-port"))
	g.servers[one].Kill()
	g.launch(one, filepath.Join(g.dir, one))
	g.await(one, "OK", "SET", "k", "v")
	login := []string{"AUTH", "member", g.read(g.dir, "member-password")}
	uptime := func() (seconds int) {
		_, text, _ := strings.Cut(g.ask(one, "INFO", "server"), "uptime_in_seconds:")
		_, _ = fmt.Sscan(text, &seconds)
		return seconds
	}
	readyAt := uptime()
	process.Await(t, "two rounds of housekeeping have passed", func() bool { return uptime() >= readyAt+3 })
	if got := g.ask(two, login...); got != "OK" {
		t.Fatalf("the key of a voter was revoked: AUTH = %s", got)
	}
	g.await(two, "OK", "RAFT", "REMOVE", g.address(g.voters[2], "tls-port"))
	g.await(two, "WRONGPASS", login...)
}

func TestRemovedMemberMayOnlySayHello(t *testing.T) {
	t.Parallel()
	g := formInitGroup(t)
	one := g.voters[0]
	_, node, _ := strings.Cut(g.idsOf(one), " ")
	g.servers[g.voters[2]].Kill()
	m := g.readMachine(filepath.Join(g.dir, g.voters[2]))
	g.launch(g.voters[2], m.folder)
	g.awaitMembers(3, 1)
	for _, host := range []string{initLocal, g.voters[2]} {
		password := m.membersKey + " " + g.idsOf(host)
		monitor := m.logIn(one, "tls-port", " members", password)
		if _, _ = fmt.Fprintf(monitor, "RAFT MEMBER-CALL %s MONITOR\r\n", node); !receives(monitor, []byte("+OK")) {
			t.Fatal("a member cannot run MONITOR")
		}
		g.await(one, "OK", "RAFT", "REMOVE", g.address(host, "tls-port"))
		expectClosed(t, map[string]*tls.Conn{"MONITOR of " + host: monitor})
		for _, password := range []string{password, m.membersKey, m.membersKey + " 1 " + node} {
			for line, want := range map[string]string{
				"RAFT MEMBER-CALL " + node + " CLIENT KILL TYPE normal": "NOPERM", "SLOWLOG GET": "NOPERM", "INFO": "NOPERM",
				"RAFT HELLO": "format",
			} {
				got := g.cli(one, "tls-port", append([]string{"--user", " members", "--pass", password}, strings.Fields(line)...)...)
				if !strings.HasPrefix(got, want) {
					t.Errorf("after the removal of %s, %s = %.80q, want %s", host, line, got, want)
				}
			}
		}
	}
}

// The local member gets none of the new files, and keeps running.
func TestNewCAClosesTheConnectionsOfTheOldOne(t *testing.T) {
	t.Parallel()
	g := formInitGroup(t)
	g.servers[initLocal].Kill()
	folder := g.copyFolder(filepath.Join(g.dir, initLocal))
	g.launch(initLocal, folder)
	g.await(initLocal, "OK", "SET", "k", "v")
	oldCA := []string{"--cacert", filepath.Join(folder, "ca.crt"), "-a", g.read(g.dir, "password")}
	for step := 1; step <= 3; step++ {
		g.runInit("--new-ca", strconv.Itoa(step))
		for _, host := range g.voters {
			process.Await(t, host+" has the files of the step", func() bool {
				return strings.Count(g.servers[host].Tail(), "The TLS files have changed, and new") >= step
			})
			g.await(host, "OK", "SET", "k", "v")
		}
	}
	g.await(g.voters[0], "OK", "SET", "k", "new")
	process.Await(t, "the local member is cut off", func() bool {
		return strings.Contains(g.ask(g.voters[0], "RAFT", "MEMBERS"), "heard-ms\n-1")
	})
	if got := g.cli(initLocal, "tls-port", append(oldCA, "RAFT", "INFO")...); !strings.Contains(got, "\nleader\n\n") {
		t.Errorf("a member with a certificate of the old CA still has a leader:\n%s", got)
	}
}
