package members

import (
	"io"
	"strconv"
	"strings"
	"testing"
)

// TestForming checks how the answers of the nodes of initial-cluster are evaluated.
func TestForming(t *testing.T) {
	says := func(run string, addresses ...string) *HelloReply {
		f := formationRound{ownAddress: addresses[0], ownRunID: run, answeredAddresses: addresses[1:]}
		return f.hello()
	}
	for _, c := range []struct {
		name    string
		answers []*HelloReply // of the others; nil does not answer
		self    bool
		missing string
		first   bool
	}{
		{"all agree", []*HelloReply{says("2", "b:1", "c:1", "a:1"), says("3", "c:1", "a:1", "b:1")}, true, "", true},
		{"another is the least", []*HelloReply{says("2", "A:1", "c:1", "a:1"), says("3", "c:1", "a:1", "A:1")}, true, "", false},
		{"one is named twice", []*HelloReply{says("2", "b:1", "a:1"), says("2", "b:1", "a:1")}, true, "", true},
		{"one is away", []*HelloReply{says("2", "b:1", "a:1"), nil}, true, "x1", true},
		{"one has not asked yet", []*HelloReply{{State: stateForming, RunID: "2"}}, true, "x0", true},
		{"one waits for another", []*HelloReply{says("2", "b:1", "a:1", "d:1")}, true,
			"agreement: b:1 has found a:1 b:1 d:1, and this node a:1 b:1", true},
		{"this node is not in the list", []*HelloReply{says("2", "b:1", "a:1")}, false,
			"this node, which others reach at a:1, in its own list",
			true},
		{"found by its answer", []*HelloReply{says("1", "a:1")}, false, "", true},
		{"of the first version", []*HelloReply{{State: stateForming}}, true, "", false},
	} {
		f := formationRound{ownAddress: "a:1", ownRunID: "1", foundSelf: c.self}
		for i, h := range c.answers {
			var err error
			if h == nil {
				err = io.EOF
			}
			if err := f.addAnswer("x"+strconv.Itoa(i), h, err); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}
		if got, first := f.missing(), f.isFounder([]string{"x0"}, func(string) bool {
			return false
		}); got != c.missing || first != c.first {
			t.Errorf("%s: missing %q, forms the cluster: %v; want %q, %v", c.name, got, first, c.missing, c.first)
		}
	}
	f := formationRound{ownAddress: "a:1", ownRunID: "1"}
	if err := f.addAnswer("x", says("2", "a:1"), nil); err == nil || !strings.Contains(err.Error(), "cluster-announce-ip") {
		t.Errorf("two nodes have one address: %v", err)
	}
}
