// Package samekey checks that a key behaves the same however it was created: by ordinary writes, by
// a slot move, by the copy of a replica group, or by writes that ran in the background.
//
// A seed chooses keys of all types, the commands that fill them, and further commands as probes.
// The test records what clients see of each probe: the reply, whether it breaks a WATCH, and which
// caches are invalidated. At the end it records contents, encoding, deadline and memory. All of
// that must equal the record of a plain node. The test uses only the protocol.
//
//	go test ./test/samekey -args -seed 7 -seeds 20
package samekey
