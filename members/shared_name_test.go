package members

import (
	"context"
	"net/netip"
	"strings"
	"testing"
)

func TestSharedName(t *testing.T) {
	for _, c := range []struct{ list, ips, want string }{
		{"cache:1", "127.0.0.3 ::ffff:127.0.0.2 ::1 127.0.0.3", "127.0.0.2:1 127.0.0.3:1"},
		{"cache:1", "::2 ::1", "[::1]:1 [::2]:1"},
		{"localhost:1", "127.0.0.1 ::1", "localhost:1"},
		{"unknown:1", "", "unknown:1"},
		{"a:1 b:1", "127.0.0.2 127.0.0.3", "a:1 b:1"},
	} {
		got := expandSharedName(strings.Fields(c.list), func(context.Context, string, string) (ips []netip.Addr, _ error) {
			for _, ip := range strings.Fields(c.ips) {
				ips = append(ips, netip.MustParseAddr(ip))
			}
			return ips, nil
		})
		expect(t, c.list+" at "+c.ips, strings.Join(got, " "), c.want)
	}
}
