package members

import (
	"net"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/dial"
)

type bindHost struct {
	name     string
	optional bool
}

// bindHosts parses the words of bind. A leading dash means that a missing address is no error. *
// means all IPv4 addresses, and ::* all IPv6 addresses.
func bindHosts(words []string) (hosts []bindHost) {
	for _, w := range words {
		name, optional := strings.CutPrefix(w, "-")
		hosts = append(hosts, bindHost{ListenHost(name), optional})
	}
	if len(hosts) == 0 {
		hosts = append(hosts, bindHost{name: "0.0.0.0"})
	}
	return hosts
}

// ListenAt opens a port at each address of bind, and passes each listener to opened. On an error it
// returns the address that failed. Listeners that it opened before stay open.
func ListenAt(n dial.Network, view *conf.View, port int64, opened func(l net.Listener, address string)) (address string, err error) {
	for _, host := range bindHosts(view.List("bind")) {
		address = net.JoinHostPort(host.name, strconv.FormatInt(port, 10))
		switch l, err := dial.Listen(n, family(host.name), address); {
		case err == nil:
			opened(l, address)
		case !host.optional:
			return address, err
		}
	}
	return "", nil
}

// family returns the network for net.Listen. It is tcp6 for an IPv6 address. With tcp, a listener
// for all IPv6 addresses would take the IPv4 addresses too, which bind names separately.
func family(host string) string {
	switch ip := net.ParseIP(host); {
	case ip == nil:
		return "tcp"
	case ip.To4() != nil:
		return "tcp4"
	}
	return "tcp6"
}

// BoundHosts returns the hosts that the directive bind names.
func BoundHosts(view *conf.View) (names []string) {
	for _, host := range bindHosts(view.List("bind")) {
		names = append(names, host.name)
	}
	return names
}
