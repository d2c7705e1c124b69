package dot

import "golang.org/x/sys/cpu"

// blockLen is how many components productAVX2 takes at a time.
const blockLen = 32

func product(query []int16, vector []int8) (sum int32) {
	n := 0
	if cpu.X86.HasAVX2 && len(query) >= blockLen {
		n = len(query) &^ (blockLen - 1)
		if sum = productAVX2(&query[0], &vector[0], n); n == len(query) {
			return sum
		}
	}
	return sum + productGo(query[n:], vector[n:])
}

// productAVX2 needs an n that is a positive multiple of blockLen.
//
//go:noescape
func productAVX2(query *int16, vector *int8, n int) int32
