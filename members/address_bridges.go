package members

import (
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

// knownAddresses returns the members' addresses in the configuration and in the file MEMBERS.
func knownAddresses(view *conf.View) []string {
	list := slices.Concat(addressList(view.String("join")), addressList(view.String("initial-cluster")))
	if file, _ := readMembersFile(view.String("dir")); file != nil { // startup reports a damaged file later
		for _, m := range file.members {
			list = append(list, m.RaftAddress)
		}
	}
	return list
}

// withoutBridges leaves out the addresses of the bridges in whose network no member is known.
func withoutBridges(all, bridges []net.Addr, members []string) []net.Addr {
	return slices.DeleteFunc(slices.Clone(all), func(a net.Addr) bool {
		network, isIP := a.(*net.IPNet)
		isBridge := slices.ContainsFunc(bridges, func(bridge net.Addr) bool { return bridge.String() == a.String() })
		return isIP && isBridge && !slices.ContainsFunc(members, func(address string) bool {
			host, _, _ := net.SplitHostPort(address)
			return network.Contains(net.ParseIP(host))
		})
	})
}
