package members

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"testing"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/resp"
)

func TestNodeNamesOnlyASourceAtWhichItListens(t *testing.T) {
	const source = "192.0.2.11:40000"
	for bound, want := range map[string]string{"0.0.0.0": source, "192.0.2.11": source, "192.0.2.21": ""} {
		if got := listeningSource([]string{"127.0.0.1", bound}, source); got != want {
			t.Errorf("with bind %s the source is %q, want %q", bound, got, want)
		}
	}
}

// Go asks no nameserver for a name in .onion, so only the guess leads anywhere.
func TestGuessLeadsOnlyToTheIntendedNode(t *testing.T) {
	const name = "member.onion"
	ownSite, strangerSite, wipedSite := newNodeSite(t), newNodeSite(t), newNodeSite(t)
	own := ownSite.open(t)
	defer own.close()
	defer strangerSite.open(t).close()
	defer wipedSite.open(t, "--cluster-announce-ip", name).close()
	newcomer := unopened(t, io.Discard).g
	target := dialTarget{address: net.JoinHostPort(name, strconv.Itoa(ownSite.port))}
	newcomer.Dialer.NoteCaller(target.address, netip.MustParseAddr("127.0.0.1"))
	c, err := newcomer.dial(t.Context(), "", target)
	if err != nil {
		t.Fatalf("a node without a group: %v", err)
	}
	c.Close()
	for port, want := range map[int]bool{ownSite.port: true, wipedSite.port: true, strangerSite.port: false} {
		address := net.JoinHostPort(name, strconv.Itoa(port))
		own.Dialer.NoteCaller(address, netip.MustParseAddr("127.0.0.1"))
		c, err := own.Dial(t.Context(), address)
		if err == nil {
			c.Close()
		}
		if (err == nil) != want {
			t.Errorf("Dial(%s): %v, want a connection: %t", address, err, want)
		}
	}
}

// A node that waits for its first group has the group ID 0, like a member that has lost its disk.
func TestStrangerWithoutAGroupIsNotTheIntendedNode(t *testing.T) {
	own := newNodeSite(t).open(t)
	defer own.close()
	for announced, want := range map[string]error{"member.onion": nil, "stranger.onion": errStrangerAtGuess} {
		port, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		number := strconv.Itoa(port.Addr().(*net.TCPAddr).Port)
		other := unopened(t, io.Discard)
		other.g.OwnAddresses.ClientAddress = net.JoinHostPort(announced, number)
		defer serve(port, func(args [][]byte) resp.Value { return other.AnswerBeforeOpening(args[2:], true) })()

		guessed := net.JoinHostPort("member.onion", number)
		own.Dialer.NoteCaller(guessed, netip.MustParseAddr("127.0.0.1"))
		c, err := own.dial(t.Context(), "", dialTarget{address: guessed})
		if err == nil {
			c.Close()
		}
		if fmt.Sprint(err) != fmt.Sprint(want) {
			t.Errorf("the node announces %s: dial = %v, want %v", announced, err, want)
		}
	}
}

// A refused login tells the operator to correct masterauth, so a stranger's must not count.
func TestOnlyTheIntendedNodeRefusesALogin(t *testing.T) {
	other := unopened(t, io.Discard)
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer serve(port, func(args [][]byte) resp.Value {
		if string(args[0]) == "AUTH" {
			return other.RefuseLogin(args[1:])
		}
		return resp.Error("NOAUTH Authentication required.")
	})()
	g := unopened(t, io.Discard, "--masterauth", "wrong").g
	guessed := net.JoinHostPort("member.onion", strconv.Itoa(port.Addr().(*net.TCPAddr).Port))
	g.Dialer.NoteCaller(guessed, netip.MustParseAddr("127.0.0.1"))
	for address, want := range map[string]bool{port.Addr().String(): true, guessed: false} {
		_, err := g.dial(t.Context(), "", dialTarget{address: address})
		if err == nil || client.Refused(err) != want {
			t.Errorf("dial(%s): %v, want a refusal: %t", address, err, want)
		}
	}
}
