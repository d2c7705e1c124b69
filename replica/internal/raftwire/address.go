package raftwire

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// ValidAddress reports whether an address is a host name or an IP address with a port.
func ValidAddress(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if n, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || n == 0 {
		return false
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	if len(host) > 253 {
		return false
	}
	for label := range strings.SplitSeq(strings.TrimSuffix(host, "."), ".") {
		if label == "" || len(label) > 63 || strings.Trim(label, hostLetters) != "" {
			return false
		}
	}
	return true
}

// hostLetters are the letters of host names, and the underscore that container networks use.
const hostLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

// listenOn returns all addresses of a host. Go would listen only on the first.
func listenOn(ctx context.Context, address string) ([]string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || net.ParseIP(host) != nil {
		return []string{address}, err
	}
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip4", host)
	if err != nil { // a host that has IPv6 only
		ips, err = net.DefaultResolver.LookupIP(ctx, "ip6", host)
	}
	if err != nil {
		return nil, err
	}
	var all []string
	seen := map[string]bool{}
	for _, ip := range ips {
		if a := net.JoinHostPort(ip.String(), port); !seen[a] {
			seen[a] = true
			all = append(all, a)
		}
	}
	return all, nil
}

// family returns the network to listen on. With "tcp", Go takes all addresses of IPv4 for all
// addresses of IPv6 too.
func family(address string) string {
	if a, err := netip.ParseAddrPort(address); err == nil && a.Addr().Is4() {
		return "tcp4"
	}
	return "tcp"
}
