package sockets

import "testing"

// The address of a member that is gone may pass to an application.
func TestHostOfSilentMemberExpires(t *testing.T) {
	const ttl = int64(memberHostTTL)
	var hosts MemberHosts
	hosts.Add("silent", 0)
	hosts.Add("calling", 0)
	hosts.Add("calling", ttl-1)
	for _, test := range []struct {
		host string
		now  int64
		want bool
	}{{"silent", ttl - 1, true}, {"silent", ttl, false}, {"calling", ttl, true}, {"stranger", 0, false}} {
		if got := hosts.has(test.host, test.now); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
