package members

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

func TestOwnAddresses(t *testing.T) {
	for _, c := range []struct{ options, want string }{
		{"", "{127.0.0.1:16379 127.0.0.1:16379 127.0.0.1:6379}"},
		{"--port 7001", "{127.0.0.1:17001 127.0.0.1:17001 127.0.0.1:7001}"},
		{"--port 7001 --bind 0.0.0.0", "{127.0.0.1:17001 127.0.0.1:17001 127.0.0.1:7001}"},
		{"--port 7001 --raft-port 9 --bind 10.0.0.1 --raft-bind 10.0.0.2", "{10.0.0.2:9 10.0.0.2:9 10.0.0.1:7001}"},
		{"--port 7001 --raft-bind 0.0.0.0 --cluster-announce-ip db.example", "{db.example:17001 0.0.0.0:17001 db.example:7001}"},
		{"--port 7001 --cluster-announce-port 1 --cluster-announce-bus-port 2", "{127.0.0.1:2 127.0.0.1:17001 127.0.0.1:1}"},
	} {
		set, _, err := conf.Load(strings.Fields(c.options), nil)
		if err != nil {
			t.Fatal(err)
		}
		a, err := ownAddresses(set.View())
		if got := fmt.Sprintf("{%s %s %s}", a.RaftAddress, a.RaftListenAddress, a.ClientAddress); err != nil || got != c.want {
			t.Errorf("%s: %s, %v; want %s", c.options, got, err, c.want)
		}
	}
}

func TestFirstAddress(t *testing.T) {
	for _, c := range []struct {
		all  string
		six  bool
		want string
	}{
		{"127.0.0.1/8 ::1/128 192.168.0.7/24 2001:db8::7/64", false, "192.168.0.7"},
		{"::1/128 2001:db8::7/64 192.168.0.7/24", true, "192.168.0.7"},
		{"127.0.0.1/8 ::1/128 fe80::7/64 2001:db8::7/64 2001:db8::8/64", true, "2001:db8::7"},
		{"127.0.0.1/8 ::1/128 2001:db8::7/64", false, "127.0.0.1"},
		{"127.0.0.1/8", true, "127.0.0.1"},
	} {
		var all []net.Addr
		for _, text := range strings.Fields(c.all) {
			ip, n, err := net.ParseCIDR(text)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, &net.IPNet{IP: ip, Mask: n.Mask})
		}
		if got := firstAddress(all, c.six); got != c.want {
			t.Errorf("of %s, IPv6 %v: %s, want %s", c.all, c.six, got, c.want)
		}
	}
}

func TestAddressesOfMembers(t *testing.T) {
	for _, c := range []struct{ options, listen, client, err string }{
		{"--port 7000", "127.0.0.1:17000", "127.0.0.1:7000", ""},
		{"--port 7000 --bind 0.0.0.0", "127.0.0.1:17000", "127.0.0.1:7000", ""},
		{"--port 7000 --raft-bind 127.0.0.2", "127.0.0.2:17000", "127.0.0.1:7000", ""},
		{"--port 7000 --raft-bind * --cluster-announce-ip 10.0.0.1", "0.0.0.0:17000", "10.0.0.1:7000", ""},
		{"--port 7000 --raft-bind * --cluster-announce-ip ::1", "[::]:17000", "[::1]:7000", ""},
		{"--port 7000 --raft-bind * --cluster-announce-ip pod.example", "[::]:17000", "pod.example:7000", ""},
		{"--port 7000 --tls-port 7001", "127.0.0.1:17000", "127.0.0.1:7000", ""},
		{"--port 7000 --tls-port 7001 --tls-cluster yes --tls-cert-file c --tls-key-file k --tls-ca-cert-file a", "127.0.0.1:17000",
			"127.0.0.1:7001", ""},
		{"--port 0 --tls-port 7001 --tls-cluster yes --tls-cert-file c --tls-key-file k --tls-ca-cert-file a", "127.0.0.1:17001",
			"127.0.0.1:7001", ""},
	} {
		got, err := ownAddresses(viewOf(t, c.options))
		if c.err != "" {
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: %v, want %q", c.options, err, c.err)
			}
		} else if err != nil || got.RaftListenAddress != c.listen || got.ClientAddress != c.client {
			t.Errorf("%s: listens at %s, clients at %s (%v), want %s and %s", c.options, got.RaftListenAddress, got.ClientAddress, err,
				c.listen, c.client)
		}
	}
}

func viewOf(t *testing.T, options string) *conf.View {
	t.Helper()
	set, _, err := conf.Load(strings.Fields(options), strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	return set.View()
}
