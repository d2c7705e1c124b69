package keyspace

import "errors"

// LCSBytesMax limits the strings that LCS compares. Redis needs four bytes for each pair of
// positions, which its default proto-max-bulk-len limits in this way. This program needs one bit
// for each.
const LCSBytesMax = 512 << 20

// lcsQuickPairsMax is how many pairs of positions an event loop may compare, which takes about a
// millisecond.
const lcsQuickPairsMax = 1 << 18

// ErrLCSTooLarge means that the strings are longer than LCSBytesMax allows.
var ErrLCSTooLarge = errors.New("keyspace: strings too long for LCS")

// LCSMatch is a contiguous range that the longest common subsequence takes from both strings. Both
// ends are included.
type LCSMatch struct {
	AStart, AEnd int
	BStart, BEnd int
}

// Len returns the length of the range.
func (m LCSMatch) Len() int { return m.AEnd - m.AStart + 1 }

// lcsPairCostBytes is the number of bytes read that a pair of characters is charged as, because
// comparing takes longer than reading.
const lcsPairCostBytes = 8

// LCSFits reports whether LCS compares strings of these lengths.
func LCSFits(a, b int) bool { return (int64(a)+1)*(int64(b)+1) <= LCSBytesMax/4 }

// LCS returns a longest common subsequence of two strings, and its matches from last to first. For
// long strings it may set NeedLong instead.
func (v *View) LCS(a, b []byte) (text []byte, matches []LCSMatch, err error) {
	if !LCSFits(len(a), len(b)) {
		return nil, nil, ErrLCSTooLarge
	}
	pairs := (int64(len(a)) + 1) * (int64(len(b)) + 1)
	if pairs > lcsQuickPairsMax && !v.mayReadDisk {
		v.unmetNeed |= NeedLong
		return nil, nil, nil
	}
	v.ChargeRead(int(pairs) * lcsPairCostBytes)
	a, b = v.stableBytes(a), v.stableBytes(b)
	v.Unlocked(func() { text, matches = longestCommon(a, b) })
	return text, matches, nil
}

// longestCommon fills the same table of lengths as Redis, row by row. For each cell it keeps only
// the bit that backtracking needs: whether to drop a's character. So it chooses the same result as
// Redis among equally long ones, with 1/32 of the memory.
func longestCommon(a, b []byte) ([]byte, []LCSMatch) {
	row := make([]uint32, len(b)+1) // lengths for the current prefix of a and every prefix of b
	dropA := make([]uint64, (len(a)*len(b)+63)/64)
	for i := range a {
		diagonal := uint32(0)
		for j := range b {
			above := row[j+1]
			switch {
			case a[i] == b[j]:
				row[j+1] = diagonal + 1
			case above > row[j]:
				cell := i*len(b) + j
				dropA[cell/64] |= 1 << (cell % 64)
			default:
				row[j+1] = row[j]
			}
			diagonal = above
		}
	}
	return backtrack(a, b, dropA, int(row[len(b)]))
}

// backtrack walks from the ends of both strings to the start and collects what they share.
func backtrack(a, b []byte, dropA []uint64, length int) ([]byte, []LCSMatch) {
	text := make([]byte, length)
	var matches []LCSMatch
	open := false // the last match continues to the left
	for i, j := len(a), len(b); i > 0 && j > 0; {
		if a[i-1] == b[j-1] {
			i = i - 1
			j = j - 1
			length = length - 1
			text[length] = a[i]
			if !open {
				matches = append(matches, LCSMatch{AEnd: i, BEnd: j})
			}
			last := &matches[len(matches)-1]
			last.AStart = i
			last.BStart = j
			open = true
			continue
		}
		open = false
		if cell := (i-1)*len(b) + j - 1; dropA[cell/64]>>(cell%64)&1 != 0 {
			i--
		} else {
			j--
		}
	}
	return text, matches
}
