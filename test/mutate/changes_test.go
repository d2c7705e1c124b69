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

func TestNewLines(t *testing.T) {
	got := newLines("--- a.go\n+++ a.go\n@@ -3 +3,2 @@ func f() {\n-x\n+y\n+z\n@@ -8,0 +10 @@\n+w\n" +
		"--- gone.go\n+++ /dev/null\n@@ -1 +0,0 @@\n-x\n")
	if want := []int{3, 4, 10}; len(got) != 1 || !slices.Equal(got["a.go"], want) {
		t.Errorf("got %v, want %v in a.go", got, want)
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
