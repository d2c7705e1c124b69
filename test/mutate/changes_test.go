package main

import (
	"slices"
	"strings"
	"testing"
)

func TestChanges(t *testing.T) {
	const head = "package p; func f() { mu.Lock(); if err != nil { panic(err) }; "
	changes, err := changesOf("p.go", head+"if a < b { g(a) } }")
	var got []string
	for _, c := range changes {
		got = append(got, strings.TrimPrefix(c.apply(), head))
	}
	if want := []string{"if !(a < b) { g(a) } }", "if a <= b { g(a) } }", "if a < b {  } }"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestAreasExist(t *testing.T) {
	t.Chdir("../..")
	for _, a := range areas {
		if changes, err := changesIn(strings.Fields(a.files)); len(changes) == 0 {
			t.Errorf("%s has no changes: %v", a.name, err)
		}
	}
}
