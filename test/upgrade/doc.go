// Package upgrade tests a rolling upgrade from the last release to this program: `make
// upgrade`.
//
// Three members of the release are replaced one at a time. At each stage, clients send every
// command: directly, in MULTI, and through a script that stores the reply. Members are killed on
// the way, and all must have the same state after each case.
//
// Other tests replace members, and go back, while clients write and read through all of them. They
// do so with TLS, read leases, deferred syncs and shards.
package upgrade
