// Package crash kills a server repeatedly while clients write, and checks that no acknowledged
// write is lost. It runs the real binary as a process:
//
//	go test ./test/crash                              # a few rounds
//	go test ./test/crash -v -args -rounds 30
//	go test ./test/crash -v -args -server redis       # the same checks on redis-server
//
// # How it is checked
//
// Every connection has its own keys and a model of them, a plain Go map. The commands of a
// connection take effect in the order in which it sent them. So after a crash its keys must look as
// if a prefix of these commands had been executed: at least all acknowledged ones, and at most all
// that were sent. The checker tries each such prefix. This one rule finds lost writes, writes that
// come back, INCRs counted twice, half a MULTI, and a pipeline applied out of order.
//
// All connections share one counter. No two INCRs may return the same number. After a crash, the
// counter must equal the sum for the prefixes that were found.
package crash
