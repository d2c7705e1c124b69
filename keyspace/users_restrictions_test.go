package keyspace

import (
	"fmt"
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
