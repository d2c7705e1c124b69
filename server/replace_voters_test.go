package server

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/test/process"
)

func TestNewcomerReplacesLostVoter(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--replace-lost-voters", "5")
	lost := nodes[2].replica.ID()
	nodes[2].Close()
	newcomer := newGroupNode(t)
	if newcomer.open(t, "--join", nodes[0].addr()); t.Failed() {
		return
	}
	defer newcomer.Close()
	process.Await(t, "the newcomer votes in place of the lost member", func() bool {
		probe := httptest.NewRecorder()
		newcomer.readiness.serveReadyz(probe, httptest.NewRequest("GET", "/readyz?exclude=quorum", nil))
		if probe.Code == http.StatusOK && slices.Contains(newcomer.replica.Membership().Voters, lost) {
			t.Fatal("the newcomer is ready, and the group would not survive the next replacement")
		}
		voters := nodes[0].replica.Membership().Voters
		if len(voters) < 3 {
			t.Fatalf("the group has shrunk to %x", voters)
		}
		return probe.Code == http.StatusOK && !slices.Contains(voters, lost) && slices.Contains(voters, newcomer.replica.ID())
	})
}
