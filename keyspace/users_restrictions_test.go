package keyspace

import "testing"

func TestLossesOfAUser(t *testing.T) {
	const old = "on on sanitize-payload #a #b ~k* resetchannels -@all +get (~x +set)"
	for line, want := range map[string][2]bool{
		"on on sanitize-payload #c #b #a ~k* ~l resetchannels &c -@all +get +set (~x +set)": {false, false},
		"on on sanitize-payload #a ~k* resetchannels -@all +get (~x +set)":                  {false, true},
		"on off sanitize-payload #a #b ~k* resetchannels -@all +get (~x +set)":              {false, true},
		"on on sanitize-payload #a #b ~k* resetchannels -@all +get -get (~x +set)":          {true, false},
		"on on sanitize-payload #a #b ~k* resetchannels +get -@all (~x +set)":               {true, false},
		"on on sanitize-payload #a #b ~k* resetchannels db=1 -@all +get (~x +set)":          {true, false},
		"on on sanitize-payload #a #b ~k* resetchannels -@all +get":                         {true, false},
		"": {true, true},
	} {
		if rights, login := lossesBetween(old, line); [2]bool{rights, login} != want {
			t.Errorf("%q loses rights: %v, a login: %v; want %v", line, rights, login, want)
		}
	}
}
