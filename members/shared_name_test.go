package members

import (
	"context"
	"io"
	"net/netip"
	"strings"
	"testing"
)

func TestSharedName(t *testing.T) {
	for _, c := range []struct{ entry, ips, want string }{
		{"cache:1", "127.0.0.3 ::ffff:127.0.0.2 ::1 127.0.0.3", "127.0.0.2:1 as cache, 127.0.0.3:1 as cache"},
		{"cache:1", "::2 ::1", "[::1]:1 as cache, [::2]:1 as cache"},
		{"localhost:1", "127.0.0.1 ::1", "localhost:1 as "},
		{"unknown:1", "", "not asked"},
	} {
		name := expandSharedName(c.entry, func(context.Context, string) (ips []netip.Addr, err error) {
			for _, ip := range strings.Fields(c.ips) {
				ips = append(ips, netip.MustParseAddr(ip))
			}
			if ips == nil {
				err = io.EOF
			}
			return ips, err
		})
		var got []string
		for _, contact := range name.addresses {
			if target, err := name.target(contact); err != nil {
				got = append(got, "not asked")
			} else {
				got = append(got, target.address+" as "+target.name)
			}
		}
		expect(t, c.entry+" at "+c.ips, strings.Join(got, ", "), c.want)
	}
}
