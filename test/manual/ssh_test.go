package manual

import (
	"crypto/ed25519"
	"fmt"
	"io"
	"net"

	"golang.org/x/crypto/ssh"
)

// serveSSH accepts one connection of ssh, and writes the file ssh_config for it. The server runs no
// commands, and forwards only to the sandbox's metrics port.
func (s *sandbox) serveSSH() {
	_, key, err := ed25519.GenerateKey(nil)
	must(s.t, err)
	signer, err := ssh.NewSignerFromKey(key)
	must(s.t, err)
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(signer)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(s.t, err)
	s.t.Cleanup(func() { listener.Close() })
	s.write("known_hosts", "* "+string(ssh.MarshalAuthorizedKey(signer.PublicKey())))
	s.write("ssh_config", fmt.Sprintf(`HostName 127.0.0.1
Port %d
UserKnownHostsFile known_hosts
IdentityFile none
BatchMode yes
SessionType none
`, listener.Addr().(*net.TCPAddr).Port))
	allowed := s.localize("127.0.0.1:9121")
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		_, channels, requests, err := ssh.NewServerConn(conn, config)
		if err != nil {
			return
		}
		go ssh.DiscardRequests(requests)
		for request := range channels {
			go forward(request, allowed)
		}
	}()
}

func forward(request ssh.NewChannel, allowed string) {
	var to struct {
		Host   string
		Port   uint32
		Origin []byte `ssh:"rest"`
	}
	if ssh.Unmarshal(request.ExtraData(), &to) != nil || fmt.Sprint(to.Host, ":", to.Port) != allowed {
		request.Reject(ssh.Prohibited, "not the metrics port")
		return
	}
	node, err := net.Dial("tcp", allowed)
	if err != nil {
		request.Reject(ssh.ConnectionFailed, err.Error())
		return
	}
	defer node.Close()
	channel, requests, err := request.Accept()
	if err != nil {
		return
	}
	defer channel.Close()
	go ssh.DiscardRequests(requests)
	go io.Copy(channel, node)
	io.Copy(node, channel)
}
