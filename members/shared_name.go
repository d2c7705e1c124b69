package members

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// sharedName is a name that is the only entry of initial-cluster, as that of a headless service may
// be. It stands for all its addresses. Otherwise each node that reached itself by that name would
// take itself for the whole list, and form a group of its own.
type sharedName struct {
	entry     string   // with its port
	addresses []string // sorted; the entry itself unless it has several
	err       error    // of the lookup
}

func expandSharedName(entry string, lookup func(ctx context.Context, host string) ([]netip.Addr, error)) sharedName {
	host, port, _ := net.SplitHostPort(entry)
	ctx, cancel := context.WithTimeout(context.Background(), dialMax)
	defer cancel()
	ips, err := lookup(ctx, host)
	hasIPv4 := slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Unmap().Is4() })
	var addresses []string
	for _, ip := range ips {
		if ip.Unmap().Is4() == hasIPv4 { // a node may have an address of each family
			addresses = append(addresses, net.JoinHostPort(ip.Unmap().String(), port))
		}
	}
	slices.Sort(addresses)
	if addresses = slices.Compact(addresses); len(addresses) < 2 {
		addresses = []string{entry}
	}
	return sharedName{entry, addresses, err}
}

// target returns how to reach a contact. An error means that the contact is the name, and that this
// node does not know how many nodes it stands for.
func (n *sharedName) target(contact string) (dialTarget, error) {
	t := dialTarget{address: contact}
	if contact == n.entry {
		return t, n.err
	}
	if slices.Contains(n.addresses, contact) {
		t.name, _, _ = net.SplitHostPort(n.entry)
	}
	return t, nil
}
