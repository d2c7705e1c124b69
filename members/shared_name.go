package members

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// expandSharedName returns the addresses of a name that is the only entry of initial-cluster, as
// that of a headless service may be. Otherwise each node that reached itself by that name would
// take itself for the whole list, and form a group of its own.
func expandSharedName(list []string, lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)) []string {
	if len(list) != 1 {
		return list
	}
	host, port, _ := net.SplitHostPort(list[0])
	ctx, cancel := context.WithTimeout(context.Background(), dialMax)
	defer cancel()
	ips, _ := lookup(ctx, "ip", host) // asking the name itself reports the error
	hasIPv4 := slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Unmap().Is4() })
	var addresses []string
	for _, ip := range ips {
		if ip.Unmap().Is4() == hasIPv4 { // a node may have an address of each family
			addresses = append(addresses, net.JoinHostPort(ip.Unmap().String(), port))
		}
	}
	slices.Sort(addresses)
	if addresses = slices.Compact(addresses); len(addresses) < 2 {
		return list
	}
	return addresses
}
