package console

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/network"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// sessionCookie returns the cookie of a node's console.
func (b *browser) sessionCookie(n *node) *network.Cookie {
	b.t.Helper()
	for _, cookie := range call(b, network.GetCookies, network.GetCookiesParams{}).Cookies {
		if strings.Contains(n.console, ":"+strings.TrimPrefix(cookie.Name, "redoubt-")+"/") {
			return cookie
		}
	}
	b.t.Fatal("the browser has no session")
	return nil
}

// withEndingSessions ends a session in each way. The node's own limits of time are tested with its
// sessions.
func withEndingSessions(t *testing.T, b *browser, command string) {
	n := start(t, command, "ams-1", "--requirepass", "secret")
	c := n.dial(t)
	c.do("AUTH", "secret")
	c.do("ACL", "SETUSER", "ada", "on", ">first", "~*", "+@all")
	b.load(n.console)
	b.lacks("Your session")
	b.logIn("ada", "first")

	cookie := b.sessionCookie(n)
	call(b, network.SetCookie, network.SetCookieParams{Name: cookie.Name, Value: cookie.Value, URL: n.console, Path: cookie.Path,
		HTTPOnly: &cookie.HTTPOnly, Expires: 1})
	b.refreshUntil(has("Your session has expired. Log in again."))
	b.lacks("Reads and writes work")
	b.shot("expired", widths[0])

	b.logIn("ada", "first")
	c.do("ACL", "SETUSER", "ada", "resetpass", ">second")
	b.refreshUntil(has("the user's password has changed"))
	b.load(n.console)
	b.sees("the user's password has changed")
	b.lacks("Continue as")

	b.logIn("ada", "second")
	n.Kill()
	n.MustRestart(t)
	b.refreshUntil(has("the node has restarted"))
}

// withChangedUser has an open default user, who must never take the place of another unnoticed.
func withChangedUser(t *testing.T, b *browser, command string) {
	n := start(t, command, "ams-1")
	c := n.dial(t)
	c.do("MSET", "app:1", "x", "shared:1", "visible", "payroll", "4711")
	c.do("ACL", "SETUSER", "app", "on", ">first", "~app:*", "~shared:*", "+@read", "(~app:* +@read +history)")
	b.load(n.console + "#keys")
	b.sees("payroll")
	b.eval(`fetch('login', { method: 'POST', body: '{"user":"app","password":"first"}' }).then(r => r.status)`) // as another tab does
	b.follow("app:1")
	b.sees("You are now app, and no longer default.")
	b.lacks("payroll")
	b.sees("1 write, newest first")

	b.follow("shared:1")
	b.want(shownString, "visible")
	b.sees("The user app lacks +history for this key.")

	c.do("ACL", "SETUSER", "app", "resetpass", ">second")
	b.follow("Keys")
	b.sees("the user's password has changed")
	b.load(n.console + "#keys")
	b.sees("the user's password has changed")
	b.lacks("payroll")
	b.shot("revoked", widths[0])
	b.follow("Continue as default")
	b.sees("payroll")
}

func withTLS(t *testing.T, b *browser, command string) {
	id := certs.NewAuthority(t).Issue(t, "127.0.0.1")
	n := start(t, command, "ams-1", "--requirepass", "secret", "--tls-port", strconv.Itoa(process.MustPort(t)),
		"--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-ca-cert-file", id.By.File, "--tls-auth-clients", "no")
	c := n.dial(t)
	c.do("AUTH", "secret")
	c.do("SET", "greeting", "hello")
	b.load(strings.Replace(n.console, "http:", "https:", 1) + "#keys")
	b.logIn("default", "secret")
	if !b.sessionCookie(n).Secure {
		t.Error("the browser would send the session's cookie without TLS")
	}
	b.follow("greeting")
	b.downloads("hello")
	b.checkPage("with TLS")
}

// The addresses of the browser and of the node in TestFromAnotherNetworkNamespace.
const nearHost, farHost = "198.18.0.1", "198.18.0.2"

// TestFromAnotherNetworkNamespace opens the console as from another machine: by an address that is
// not the loopback interface's, where the browser has no secure context. The test's own namespace
// is connected only to the node's.
func TestFromAnotherNetworkNamespace(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has network namespaces")
	}
	command, isInside := inOwnNetwork(t)
	if !isInside {
		return
	}
	n := start(t, "unshare --net "+command, "ams-1", "--bind", "0.0.0.0", "--requirepass", "secret")
	shell(t, fmt.Sprintf(`ip link add near type veth peer name far netns %[1]d; ip addr add %[2]s/24 dev near; ip link set near up
		nsenter -t %[1]d -n sh -ec 'ip link set lo up; ip addr add %[3]s/24 dev far; ip link set far up'`, n.Pid, nearHost, farHost))
	n.Addr = strings.Replace(n.Addr, "127.0.0.1", farHost, 1)
	c := n.dial(t)
	const value = "one\r\ntwo"
	c.do("AUTH", "secret")
	c.do("SET", "greeting", value)

	b := open(t)
	b.resize(widths[0], false)
	b.load(strings.Replace(n.console, "localhost", farHost, 1) + "#keys")
	b.sees("This page uses plain HTTP")
	b.logIn("default", "secret")
	b.follow("greeting")
	if got := b.copied("Copy value"); got != value {
		t.Errorf("Copy value gives %q, want %q", got, value)
	}
	b.downloads(value)

	c.do("CONFIG", "SET", "requirepass", "")
	b.click(link("Group"))
	b.sees("protected mode")
	b.lacks("Reads and writes work")
}
