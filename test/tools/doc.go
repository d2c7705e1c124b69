// Package tools runs the programs that come with Redis against the real binary: redis-benchmark
// with all its tests, and redis-cli in all modes other than the prompt.
//
//	go test ./test/tools
//	go test ./test/tools -v -args -server redis     # the same tests with redis-server
//
// Commands that the server does not know yet are left out with a notice.
package tools
