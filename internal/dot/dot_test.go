package dot

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestProductAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 1000 {
		n, offset := round/4, round%4 // the offset misaligns both
		query, vector := make([]int16, offset+n)[offset:], make([]int8, offset+n+1)[offset:]
		var want int64
		for i := range query {
			if query[i], vector[i] = int16(r.Uint32()), int8(r.Uint32()); round%7 == 0 {
				query[i], vector[i] = math.MinInt16, math.MinInt8
			}
			want += int64(query[i]) * int64(vector[i])
		}
		vector[n] = 1 // must be ignored
		if got, plain := Product(query, vector), productGo(query, vector); got != int32(want) || plain != int32(want) {
			t.Fatalf("%d components: Product = %d and productGo = %d, want %d", n, got, plain, int32(want))
		}
	}
}

func BenchmarkProduct(b *testing.B) {
	const dimensions, count = 384, 100_000
	query, vectors := make([]int16, dimensions), make([]int8, dimensions*count)
	for i := range vectors {
		vectors[i] = int8(i)
	}
	for b.Loop() {
		for i := range count {
			Product(query, vectors[i*dimensions:])
		}
	}
}
