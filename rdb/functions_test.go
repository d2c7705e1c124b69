package rdb

import (
	"errors"
	"slices"
	"testing"
)

func TestFunctions(t *testing.T) {
	// What redis-server 7.0.15 dumps when there are none.
	if got, want := string(AppendFunctions(nil, nil)), "\n\x00]\x9b\\@\x0f\x7f\xa2\xda"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	codes := []string{"#!lua name=a\n1", "#!lua name=b\n" + string(make([]byte, 100000))}
	payload := AppendFunctions(nil, codes)
	if got, err := DecodeFunctions(payload); err != nil || !slices.Equal(got, codes) {
		t.Errorf("%d libraries came back: %v", len(got), err)
	}
	for i := range payload {
		damaged := slices.Clone(payload)
		damaged[i] ^= 1
		if _, err := DecodeFunctions(damaged); err == nil {
			t.Fatalf("byte %d was changed, and nobody noticed", i)
		}
	}
	if _, err := DecodeFunctions(AppendDump(nil, &Value{Type: String, String: []byte("v")})); err == nil || errors.Is(err, ErrChecksum) {
		t.Errorf("a string is taken for functions: %v", err)
	}
}

func TestFunctionsWithinLimit(t *testing.T) {
	for _, codes := range [][]string{
		{string(make([]byte, 10_000))}, make([]string, 200), slices.Repeat([]string{string(make([]byte, 1000))}, 10),
	} {
		payload := AppendFunctions(nil, codes)
		if _, err := DecodeFunctionsWithin(VersionMax, 9000, payload); !errors.Is(err, ErrLimit) {
			t.Errorf("%d libraries of %d bytes within 9000: %v", len(codes), len(codes[0]), err)
		}
		if got, err := DecodeFunctionsWithin(VersionMax, 20_000, payload); err != nil || !slices.Equal(got, codes) {
			t.Errorf("%d libraries of %d bytes within 20000: %v", len(codes), len(codes[0]), err)
		}
	}
}
