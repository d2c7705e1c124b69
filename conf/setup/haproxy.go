package setup

import (
	"fmt"
	"net"
)

// followsDNS makes a server take its address from the name server alone. The template says why.
const followsDNS = " init-addr none resolvers redoubt resolve-prefer ipv4"

type haproxyServer struct {
	Name   string
	Target string // the address, and how it is looked up
}

func haproxyConfig(voters []string) ([]byte, error) {
	var values configValues
	for i, host := range voters {
		name, address := fmt.Sprint("n", i+1), net.JoinHostPort(host, clientPort)
		values.Servers = append(values.Servers, haproxyServer{name, address})
		if net.ParseIP(host) == nil {
			values.Servers = append(values.Servers, haproxyServer{name + "-dns", address + followsDNS})
			values.HasNames = true
		}
	}
	return fill(haproxyFile, &values)
}
