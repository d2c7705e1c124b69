package cluster

import (
	"net"
	"strconv"

	"github.com/redoubt-db/redoubt/test/lib/link"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// FormDelayed is Form with a proxy before the Raft port of each node, so that links can be slowed
// down. prepare is called for each node before it starts. The caller closes the proxies, which are
// returned after an error too.
func (r *Rig) FormDelayed(size int, prepare func(*Node)) (proxies []*link.Proxy, err error) {
	for i := range size {
		n, proxy, err := r.AddDelayed()
		if err != nil {
			return proxies, err
		}
		proxies = append(proxies, proxy)
		prepare(n)
		var join []string
		if i > 0 {
			join = []string{"--join", r.Nodes[0].Addr()}
		}
		if err := n.Start(join...); err != nil {
			return proxies, err
		}
	}
	return proxies, r.AwaitVoters(size)
}

// AddDelayed is Add with a proxy before the node's Raft port. The caller closes the proxy.
func (r *Rig) AddDelayed() (*Node, *link.Proxy, error) {
	n, err := r.Add()
	if err != nil {
		return nil, nil, err
	}
	port, err := process.FreePort()
	if err != nil {
		return nil, nil, err
	}
	proxy, err := link.Listen(net.JoinHostPort(n.Host, strconv.Itoa(port)))
	if err != nil {
		return nil, nil, err
	}
	n.Args = []string{"--raft-port", strconv.Itoa(port), "--cluster-announce-bus-port", strconv.Itoa(proxy.Port())}
	return n, proxy, nil
}
