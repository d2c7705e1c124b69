package keyspace

import "math/bits"

// Random numbers for reads. They are the same on every replica with the same View.RandomSeed.

// below returns the next number below n, which must be at least 1.
func (r *rng) below(n int) int {
	hi, _ := bits.Mul64(r.next(), uint64(n))
	return int(hi)
}

// stepsPerPick is the cost of finding an element by its index.
const stepsPerPick = 115

// Picks returns k random numbers below n. They may repeat.
func (v *View) Picks(n, k int) []int {
	random := rng{v.RandomSeed}
	v.stepMeter.chargeBudgeted(k * stepsPerPick)
	list := make([]int, k)
	for i := range list {
		list[i] = random.below(n)
	}
	return list
}

// Sample draws numbers one by one if there are at least sampleSparse times as many as it needs.
const sampleSparse = 3

// Sample returns k different random numbers below n, or all if there are fewer. Their order is not
// random.
func (v *View) Sample(n, k int) []int {
	random := rng{v.RandomSeed}
	k = min(k, n)
	v.stepMeter.chargeBudgeted(k * stepsPerPick)
	list := make([]int, 0, k)
	if k*sampleSparse > n {
		for i := range n {
			if random.below(n-i) < k-len(list) {
				list = append(list, i)
			}
		}
		return list
	}
	has := make(map[int]bool, k)
	for last := n - k; last < n; last++ { // Floyd's algorithm: each round makes one more number possible, and takes one
		i := random.below(last + 1)
		if has[i] {
			i = last
		}
		has[i] = true
		list = append(list, i)
	}
	return list
}
