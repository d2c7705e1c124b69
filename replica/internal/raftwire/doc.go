// Package raftwire carries Raft's messages and snapshots between nodes over TCP.
//
//	    2       2      8     4            4            size
//	| ae 7d | method | size | header CRC | payload CRC | payload |
//
// The payload of a frame is a batch of messages (method 100) or a chunk of a snapshot (200); see
// package raftmsg. After a proof the CRC of the payload is 0: TLS has a better check. Messages
// travel in one direction per connection. A snapshot has a connection of its own. It ends with
// 00 00, which the receiver answers with the same bytes.
//
// A node has two connections for its messages to another: one for entries, and one for everything
// else, so that heartbeats, votes and reads do not wait for a large entry. Only receipts travel
// back on them, which show that the connection works (receipts.go).
//
// Both sides prove the group's key before the first frame, over TLS (key.go). While a group has no
// key strangers may connect, so nothing received is trusted. Lengths are bounded, and memory grows
// with the bytes that arrive, not with those announced. A connection with anything but frames is
// closed, with a line in the log.
//
// # Goroutines
//
//	accept    one for each address listened on     Transport.Start to Close
//	serve     one for each accepted connection     until that ends
//	receipts  one for each of those with messages  until that ends
//	peer.run  two for each node that is sent to    until it is idle or reconnected
//	watch     one for each of their connections    until that ends
//
// Close ends them all, and waits for them.
package raftwire
