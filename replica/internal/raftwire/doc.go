// Package raftwire carries Raft's messages and snapshots between nodes over TCP, in place of
// dragonboat's own transport.
//
// The bytes on the wire are the same, so nodes with either transport can form a group. This one
// takes less processor time. A message is written once, by the goroutine that made it if it need
// not wait (direct.go), and all messages that have arrived are read at once.
//
//	    2       2      8     4            4            size
//	| ae 7d | method | size | header CRC | payload CRC | payload |
//
// The payload is a batch of messages (method 100) or a chunk of a snapshot (200), in dragonboat's
// encoding. It names the cluster and the version, and dragonboat refuses others. Under TLS the CRC
// of the payload is 0, since TLS has a better check. A snapshot has a connection of its own. It
// ends with 00 00, which the receiver answers with the same bytes.
//
// Without TLS strangers may connect, so nothing received is trusted. Lengths are bounded, and
// memory grows with the bytes that arrive, not with those announced. A connection with anything but
// frames is closed, with a line in the log.
//
// # Goroutines
//
//	accept  one for each address listened on    Transport.Start to Close
//	serve   one for each accepted connection    until that ends, or Close
//
// Close waits for both. Connections to others belong to dragonboat's goroutines; they end with the
// context they were made with.
package raftwire
