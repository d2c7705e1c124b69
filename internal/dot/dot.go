// Package dot computes inner products of quantized vectors. The results are integers, so they are
// the same on every processor. amd64 uses AVX2 if it has it, and all others use plain Go.
package dot

// Product returns the inner product of a query and a stored vector, which is at least as long. A
// query of bytes has to be widened once. The sum wraps around, so the caller keeps it within an
// int32: with components of one byte, that allows 131,071 dimensions.
func Product(query []int16, vector []int8) int32 { return product(query, vector[:len(query)]) }

func productGo(query []int16, vector []int8) (sum int32) {
	for len(query) >= 4 && len(vector) >= 4 {
		sum += int32(query[0])*int32(vector[0]) + int32(query[1])*int32(vector[1]) +
			int32(query[2])*int32(vector[2]) + int32(query[3])*int32(vector[3])
		query, vector = query[4:], vector[4:]
	}
	for i, q := range query {
		sum += int32(q) * int32(vector[i])
	}
	return sum
}
