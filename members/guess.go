package members

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/dial"
)

// If a name does not lead to a member, package dial guesses: it tries the address from which the
// member has just called, and the last address that the name had. A guess may help a node to find
// its own group. But a stranger may listen there, and must neither be followed nor be claimed as a
// member. So the node at a guessed address has to identify itself before it gets any other request.

var errStrangerAtGuess = errors.New("its name does not lead to it, and another node answers at its last known address")

// checkGuess returns nil if the node at the other end of c belongs to this node's group, or
// announces the address that was dialed. A member that has lost its disk still does the latter.
func (g *Group) checkGuess(c *client.Conn, address string) error {
	reply, err := c.Do(dialMax, "RAFT", "HELLO", reportWord)
	if err != nil {
		return err
	}
	h, err := parseHello(reply)
	if err != nil {
		return err
	}
	report, err := reportOf(h, "")
	if err != nil {
		return err
	}
	// A node without a group has had no callers, so its own configuration has led to this address.
	own := g.Lifecycle.currentReport().GroupID
	if report.Address == address || own == 0 || h.GroupID == own {
		return nil
	}
	return errStrangerAtGuess
}

// listeningSource returns the source address of a connection if this node accepts clients at that
// IP address, and otherwise "". On a machine with two addresses, the kernel may choose the address
// of another server.
func listeningSource(boundHosts []string, source string) string {
	host, _, _ := net.SplitHostPort(source)
	listens := slices.ContainsFunc(boundHosts, func(bound string) bool {
		ip := net.ParseIP(bound)
		return ip == nil || ip.IsUnspecified() || ip.Equal(net.ParseIP(host)) // checkGuess decides about a name
	})
	if !listens {
		return ""
	}
	return source
}

// noteSource lets the sender's names lead to the address from which it calls. That is its own only
// if no NAT, proxy or tunnel lies between.
func (r helloRequest) noteSource(d *dial.Dialer, from string) {
	source, err := netip.ParseAddrPort(from)
	if err != nil || from != r.sourceAddress || source.Addr().IsLoopback() {
		return
	}
	for _, address := range []string{r.raftAddress, r.clientAddress} {
		if _, notIP := netip.ParseAddrPort(address); notIP != nil {
			d.NoteCaller(address, source.Addr())
		}
	}
}
