package command

import (
	"bytes"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
)

// This file has the values of Spec.IsIdempotent.

func withAnyArgs([][]byte) bool { return true }

// withoutGet is for SET. With GET, the old value is only in the first reply.
func withoutGet(argv [][]byte) bool {
	return !slices.ContainsFunc(argv[3:], func(option []byte) bool { return bytes.EqualFold(option, []byte("GET")) })
}

// withoutIncr is for ZADD.
func withoutIncr(argv [][]byte) bool {
	o, _, _, _ := args(argv).zAddOptions(keyspace.ZAddOptions{}) // a command with an error changes nothing
	return !o.Increment
}

// withRootPath is for JSON.DEL. Another path may name a position in an array.
func withRootPath(argv [][]byte) bool {
	return len(argv) == 2 || string(argv[2]) == "$" || string(argv[2]) == "."
}
