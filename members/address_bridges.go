package members

import (
	"context"
	"net"
	"regexp"
	"slices"

	"github.com/redoubt-db/redoubt/conf"
)

// A machine's first address may belong to a bridge for its containers, which no other machine can
// reach. Such bridges are recognized by their names. The route to the other members would reveal
// more cases, but would move nodes whose certificates or firewall rules name the first address.

// isContainerBridge knows the interfaces of Docker, Podman, CNI, LXC, LXD, Incus and libvirt.
func isContainerBridge(name string) bool {
	return regexp.MustCompile(`^((docker|podman|cni-podman|cni|lxcbr|lxdbr|incusbr|virbr)\d+|docker_gwbridge|br-[0-9a-f]{12})$`).
		MatchString(name)
}

// bridgeAddresses returns the addresses of this machine's container bridges. An interface that
// cannot be examined does not count as a bridge.
func bridgeAddresses() (list []net.Addr) {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		if isContainerBridge(i.Name) {
			addresses, _ := i.Addrs()
			list = append(list, addresses...)
		}
	}
	return list
}

// knownIPs returns where the configuration and the file MEMBERS expect members. It leaves out
// loopback addresses, and names that cannot be resolved now.
func knownIPs(view *conf.View, lookup func(ctx context.Context, network, host string) ([]net.IP, error)) (list []net.IP) {
	addresses := slices.Concat(addressList(view.String("join")), addressList(view.String("initial-cluster")))
	if file, _ := readMembersFile(view.String("dir")); file != nil { // startup reports a damaged file later
		for _, m := range file.members {
			addresses = append(addresses, m.RaftAddress)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), dialMax)
	defer cancel()
	for _, address := range addresses {
		host, _, _ := net.SplitHostPort(address)
		ips := []net.IP{net.ParseIP(host)}
		if ips[0] == nil {
			ips, _ = lookup(ctx, "ip", host)
		}
		list = append(list, ips...)
	}
	return slices.DeleteFunc(list, net.IP.IsLoopback)
}

// withSources adds the addresses from which this machine reaches the members, since a bridge may be
// the route to another subnet. Connecting a UDP socket sends nothing.
func withSources(members []net.IP) []net.IP {
	list := slices.Clone(members)
	for _, ip := range members {
		conn, err := net.DialUDP("udp", nil, &net.UDPAddr{IP: ip, Port: 1})
		if err == nil {
			list = append(list, conn.LocalAddr().(*net.UDPAddr).IP)
			conn.Close()
		}
	}
	return list
}

// reachableAddress is firstAddress, but passes over a bridge if all known members are elsewhere. A
// node that knows none keeps the bridge, since its members may join from there.
func reachableAddress(all, bridges []net.Addr, ipv6 bool, members func() []net.IP) string {
	first := firstAddress(all, ipv6)
	if len(bridges) == 0 || first != firstAddress(bridges, ipv6) {
		return first
	}
	known := members()
	others := slices.DeleteFunc(slices.Clone(all), func(a net.Addr) bool {
		network, isIP := a.(*net.IPNet)
		isBridge := slices.ContainsFunc(bridges, func(bridge net.Addr) bool { return bridge.String() == a.String() })
		return isIP && isBridge && !slices.ContainsFunc(known, network.Contains)
	})
	if other := firstAddress(others, ipv6); len(known) > 0 && other != "127.0.0.1" {
		return other
	}
	return first
}
