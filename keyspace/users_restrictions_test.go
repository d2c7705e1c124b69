package keyspace

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestLossesOfAUser(t *testing.T) {
	const old = "on on sanitize-payload #a #b ~k* resetchannels -@all +get (~x +set)"
	for line, want := range map[string]string{
		"on on sanitize-payload #c #b #a ~k* ~l resetchannels &c -@all +get +set (~x +set)": "false []",
		"on on sanitize-payload #a ~k* resetchannels -@all +get (~x +set)":                  "false [12]",
		"on off sanitize-payload #a #b ~k* resetchannels -@all +get (~x +set)":              "false [0]",
		"on on sanitize-payload #a #b ~k* resetchannels -@all +get -get (~x +set)":          "true []",
		"on on sanitize-payload #a #b ~k* resetchannels +get -@all (~x +set)":               "true []",
		"on on sanitize-payload #a #b ~k* resetchannels db=1 -@all +get (~x +set)":          "true []",
		"on on sanitize-payload #a #b ~k* resetchannels -@all +get":                         "true []",
		"": "true [0]",
	} {
		if rights, login := lossesBetween(old, line); fmt.Sprint(rights, login) != want {
			t.Errorf("%q loses rights: %v, logins: %v; want %v", line, rights, login, want)
		}
	}
}

// A member that has restarted must decide like the others.
func TestLossesAreTheSameAfterARestart(t *testing.T) {
	r, rng := newRig(t, 1), rand.New(rand.NewPCG(1, 0))
	lines := []string{"", "a on #a #b ~* +@all", "a on #a ~* +@all", "a on #b ~k +get", "a off #a ~* +@all"}
	for serial := range uint64(200) {
		r.apply(1000, func(tx *Tx) {
			if err := tx.ChangeUsers(serial, []User{{"a", lines[rng.IntN(len(lines))]}}); err != nil {
				t.Fatal(err)
			}
			if lost := r.space.UserLostSince([]byte("a"), serial, AnyPassword); lost.Rights && rng.IntN(2) == 0 {
				if ExpireUserChecks(tx, "a"); !r.space.UserLostSince([]byte("a"), serial, AnyPassword).IsExpired {
					t.Fatalf("a check at %d still holds after a rejection", serial)
				}
			}
		})
		if got, want := fmt.Sprint(Open(r.store).users.restrictionsByName), fmt.Sprint(r.space.users.restrictionsByName); got != want {
			t.Fatalf("after a restart the losses are %s, want %s", got, want)
		}
	}
}
