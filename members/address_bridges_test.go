package members

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/sm"
)

func TestBridgeIsNotAnnouncedToMembersElsewhere(t *testing.T) {
	bridge := &net.IPNet{IP: net.ParseIP("172.17.0.1"), Mask: net.CIDRMask(16, 32)}
	all := []net.Addr{bridge, &net.IPNet{IP: net.ParseIP("10.0.0.5"), Mask: net.CIDRMask(24, 32)}}
	lookup := func(_ context.Context, _, host string) ([]net.IP, error) {
		return map[string][]net.IP{"vm.example": {net.ParseIP("172.17.0.2")}, "db.example": {net.ParseIP("10.0.1.2")}}[host], nil
	}
	for _, c := range []struct{ options, stored, want string }{
		{"", "", "172.17.0.1"},
		{"--join vm.example:6379", "", "172.17.0.1"},
		{"--join unknown.example:6379,127.0.0.1:6380", "", "172.17.0.1"},
		{"--join db.example:6379", "", "10.0.0.5"},
		{"--join unknown.example:6379", "10.0.0.5:6379", "10.0.0.5"},
		{"--join 10.0.1.1:6379,db.example:6379", "10.0.1.1:6379", "10.0.0.5"},
		{"--join 172.17.0.2:6379", "", "172.17.0.1"},
		{"--initial-cluster 172.17.0.1:6379,172.17.0.1:6380", "", "172.17.0.1"},
		{"--join localhost:6380", "172.17.0.1:6379", "172.17.0.1"},
	} {
		dir, file := t.TempDir(), membersFile{members: []sm.Member{{NodeID: 1, RaftAddress: c.stored, ClientAddress: c.stored}}}
		if err := file.write(dir); err != nil {
			t.Fatal(err)
		}
		known := func() []net.IP { return knownIPs(viewOf(t, c.options+" --dir "+dir), lookup) }
		if got := reachableAddress(all, []net.Addr{bridge}, false, known); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestContainerBridgeNames(t *testing.T) {
	for names, want := range map[string]bool{"docker0 br-0a1b2c3d4e5f podman1 virbr0": true, "eth0 br0 br-ex vmbr0 bond0": false} {
		for _, name := range strings.Fields(names) {
			if isContainerBridge(name) != want {
				t.Errorf("isContainerBridge(%s) = %v", name, !want)
			}
		}
	}
}

func TestRouteToAMemberCountsLikeItsAddress(t *testing.T) {
	list := withSources([]net.IP{net.IPv4(127, 0, 0, 1)})
	if len(list) != 2 || !list[1].IsLoopback() {
		t.Errorf("the member and the source of its route are %v", list)
	}
}
