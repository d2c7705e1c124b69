package members

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// Addresses are those by which other members reach a node, and the one on which its Raft transport listens.
type Addresses struct {
	Raft, Listen string
	TLS          *replica.TLS
	Client       string // where members ask each other, too; "" without a port for that
}

// ownAddresses reads them from the configuration. Raft listens on loopback unless raft-bind is set, and cluster-announce-* replace what others are told. A node that serves
// clients on a unix socket only gets a free port for Raft.
func ownAddresses(view *conf.View) (a Addresses, err error) {
	port := view.RaftPort()
	if a.TLS, err = raftTLS(view); err != nil {
		return a, err
	}
	bind := view.String("raft-bind")
	if bind == "" {
		bind = "127.0.0.1"
	}
	host, announced := reachable(bind), view.String("cluster-announce-ip")
	if announced != "" {
		host = announced
	}
	if port == 0 {
		if port, err = freePort(ListenHost(bind)); err != nil {
			return a, fmt.Errorf("raft-port: %w", err)
		}
	}
	a.Listen = net.JoinHostPort(ListenHost(bind), strconv.FormatInt(port, 10))
	if p := view.Int("cluster-announce-bus-port"); p != 0 {
		port = p
	}
	a.Raft = net.JoinHostPort(host, strconv.FormatInt(port, 10))
	client := view.Int("cluster-announce-port")
	if client == 0 {
		client = ClientPort(view)
	}
	if client != 0 {
		a.Client = net.JoinHostPort(clientHost(view, host), strconv.FormatInt(client, 10))
	}
	return a, nil
}

// freePort returns a port that nobody listens on now.
func freePort(host string) (int64, error) {
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return 0, err
	}
	defer l.Close()
	return int64(l.Addr().(*net.TCPAddr).Port), nil
}

// clientHost returns the host of the client port. Where clients are served on all addresses it is the host of Raft, as other members ask this node there, too.
func clientHost(view *conf.View, raftHost string) string {
	host := ListenHost(strings.TrimPrefix(view.List("bind")[0], "-"))
	if ip := net.ParseIP(host); view.String("cluster-announce-ip") != "" || ip != nil && ip.IsUnspecified() {
		return raftHost
	}
	return host
}

// ListenHost returns the address of a host in a directive: * is all of IPv4, and ::* all of IPv6.
func ListenHost(word string) string {
	switch word {
	case "*":
		return "0.0.0.0"
	case "::*":
		return "::"
	}
	return word
}

// reachable returns the address by which others reach a host that this node listens on. For all addresses it is the machine's first.
func reachable(host string) string {
	ip := net.ParseIP(ListenHost(host))
	if ip == nil || !ip.IsUnspecified() {
		return host
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return "127.0.0.1"
	}
	return firstAddress(all, ip.To4() == nil)
}

// firstAddress returns the first address of IPv4 by which others reach a machine. Where there is none, and the node listens on IPv6, it returns the first one of IPv6.
func firstAddress(all []net.Addr, six bool) string {
	own := "127.0.0.1"
	for _, a := range all {
		n, ok := a.(*net.IPNet)
		switch {
		case !ok || !n.IP.IsGlobalUnicast():
		case n.IP.To4() != nil:
			return n.IP.String()
		case six && own == "127.0.0.1":
			own = n.IP.String()
		}
	}
	return own
}

// Self returns this node as others should know it.
func (g *Group) Self() sm.Member {
	return sm.Member{Node: g.replica.ID(), Raft: g.Own.Raft, Client: g.Own.Client, Name: g.Conf.String("node-name")}
}

// FormatID returns the id of a node or a cluster as commands show it.
func FormatID(id uint64) string { return fmt.Sprintf("%016x", id) }

// addressList reads addresses with commas between them.
func addressList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
}

// checkAddresses refuses text that cannot be an address: a start would wait for it for ever. A node that has no port for clients names port 0.
func checkAddresses(directive string, list []string, leastPort uint64) error {
	for _, address := range list {
		host, port, err := net.SplitHostPort(address)
		if n, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || n < leastPort || !isHost(host) {
			return fmt.Errorf("%s: %q is not host:port", directive, address)
		}
	}
	return nil
}

// isHost tells whether a text may be a host name or an IP address, perhaps with a zone. Other text would spoil a list, a line of a file or a reply.
func isHost(text string) bool { return text != "" && isWord(text) && !strings.Contains(text, ",") }
