// Package differential sends the same random commands to a real redis-server and to this server,
// and compares their replies and their resulting data. The commands are from every family, valid
// and invalid, on few keys, so that types, options and transactions collide.
//
//	go test ./test/differential                                  # a few seeds, a few seconds
//	go test ./test/differential -v -args -commands 1000000       # one seed from the clock, a million commands
//	go test ./test/differential -v -args -seed 7 -epoch 3        # what a failure printed
//	go test ./test/differential -v -args -families lists,sets -commands 100000
//	go test ./test/differential -v -args -server redis           # test the harness: redis against redis
//	go test ./test/differential -args -against valkey-server      # or redis-server 8.6: see versions_test.go
//
// # How it works
//
// A run is a sequence of epochs. An epoch is a short list of steps generated only from the seed and
// the epoch's number. It starts with FLUSHALL, in RESP2 or RESP3, and ends with a comparison of all
// data. So any epoch can be run by itself, and a failure is minimized by removing steps of one
// epoch (delta debugging) until every remaining step is needed. The result can be pasted into
// redis-cli.
//
// Commands are lines of a table (strings_test.go and its neighbors) in the notation of
// grammar_test.go; kinds_test.go defines the words in them. Some commands are mutated on purpose:
// arguments are dropped, doubled, swapped or replaced by garbage.
//
// Most replies must be equal. Those with an unspecified order are compared as sets, and TTLs are
// compared with a tolerance. A random choice is checked for validity, and the same choice is then
// applied to the other server (random_test.go). Keys do not expire unexpectedly during a run:
// deadlines have either passed or are days away.
//
// rare_paths_test.go compares pipelines whose requests apply hands back to their sessions.
// connections_test.go has fixed scenarios with several connections. later.sh runs the comparisons
// with Redis 7.4 and 8.
//
// Commands that the server does not know are skipped with a notice. Intended differences are listed
// in known_test.go, each with the row of docs/compatibility.md that documents it.
package differential
