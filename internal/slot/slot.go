// Package slot has the hash slots of Redis Cluster, and the table in which a shard's log records
// the slots that it serves. It is part of the replicated state, so it uses no clock, randomness or
// network.
package slot

import "bytes"

// Count is the number of slots.
const Count = 16384

// None stands for the slot of a command without keys.
const None = -1

// Of returns the slot of a key, as Redis Cluster computes it: CRC16 of its tag, modulo Count.
func Of(key []byte) int {
	var crc uint16
	for _, b := range Tag(key) { // by the polynomial x^16 + x^12 + x^5 + 1
		x := crc>>8 ^ uint16(b)
		x ^= x >> 4
		crc = crc<<8 ^ x<<12 ^ x<<5 ^ x
	}
	return int(crc % Count)
}

// Tag returns the text between the first { of a key and the next }. If there is none, it returns
// the whole key.
func Tag(key []byte) []byte {
	if open := bytes.IndexByte(key, '{'); open >= 0 {
		if n := bytes.IndexByte(key[open+1:], '}'); n > 0 {
			return key[open+1 : open+1+n]
		}
	}
	return key
}
