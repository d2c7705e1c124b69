package keyspace

import "math/bits"

// Random numbers for reads. They are the same on every replica with the same View.Seed.

// below returns the next number below n, which must be at least 1.
func (r *rng) below(n int) int {
	hi, _ := bits.Mul64(r.next(), uint64(n))
	return int(hi)
}

// stepsOfPick is what it takes to find an element by its number.
const stepsOfPick = 115

// Picks returns k random numbers below n. They may repeat.
func (v *View) Picks(n, k int) []int {
	chance := rng{v.Seed}
	v.work.more(k * stepsOfPick)
	list := make([]int, k)
	for i := range list {
		list[i] = chance.below(n)
	}
	return list
}

// sampleSparse says how many times more numbers there must be than are wanted, for Sample to draw them one by one.
const sampleSparse = 3

// Sample returns k different random numbers below n, or all if there are fewer. Their order is not random.
func (v *View) Sample(n, k int) []int {
	chance := rng{v.Seed}
	k = min(k, n)
	v.work.more(k * stepsOfPick)
	list := make([]int, 0, k)
	if k*sampleSparse > n {
		for i := range n {
			if chance.below(n-i) < k-len(list) {
				list = append(list, i)
			}
		}
		return list
	}
	has := make(map[int]bool, k)
	for last := n - k; last < n; last++ { // Floyd's algorithm: each round makes one more number possible, and takes one
		i := chance.below(last + 1)
		if has[i] {
			i = last
		}
		has[i] = true
		list = append(list, i)
	}
	return list
}
