package mvcc

import (
	"encoding/binary"
	"math"
)

// ScoreMajor turns a score into a number that compares as scores do: the bits of positive scores
// are in order already, and those of negative ones in reverse. -0 comes before 0 and keeps its
// sign, so a search from 0 has to begin at -0.
func ScoreMajor(score float64) uint64 {
	bits := math.Float64bits(score)
	if bits>>63 == 0 {
		return bits | 1<<63
	}
	return ^bits
}

// MajorScore returns the score for a Major in Collection.ByScore. It is the inverse of ScoreMajor.
func MajorScore(major uint64) float64 {
	if major>>63 == 1 {
		return math.Float64frombits(major &^ (1 << 63))
	}
	return math.Float64frombits(^major)
}

// ScoreBytes returns the value of a zset's element: its ScoreMajor, big endian.
func ScoreBytes(score float64) [8]byte {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], ScoreMajor(score))
	return b
}

// Score returns the score of a zset's element, given the element's value.
func Score(value []byte) float64 { return MajorScore(binary.BigEndian.Uint64(value)) }
