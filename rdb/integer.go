package rdb

// readLittleEndian reads a signed number of one to eight bytes, the least significant first.
func readLittleEndian(b []byte) int64 {
	var v uint64
	for i, c := range b {
		v |= uint64(c) << (8 * i)
	}
	unused := 64 - 8*len(b)
	return int64(v<<unused) >> unused
}

// appendLittleEndian appends the n least significant bytes of v.
func appendLittleEndian(dst []byte, v int64, n int) []byte {
	for range n {
		dst = append(dst, byte(v))
		v >>= 8
	}
	return dst
}

// fits reports whether v is a signed number of n bytes.
func fits(v int64, n int) bool {
	unused := 64 - 8*n
	return v<<unused>>unused == v
}
