package command

import (
	"bytes"
	"slices"
)

// Split declares that a command does the same as several commands with some of its keys each, apart
// from atomicity. With "cross-shard split" it then accepts keys of any slots. Each part repeats the
// arguments before the first key and after the last. The zero value forbids splitting.
type Split struct {
	Join         Join
	ValuesPerKey int      // the arguments after each key that belong to it
	CountsKeys   bool     // the argument before the keys is their number
	Conditions   []string // options after the keys that make one decision about all of them
}

// Join says how the replies of a command's parts become one.
type Join uint8

const (
	JoinByKey Join = iota + 1 // arrays with one element for each key, as those of MGET
	JoinSum                   // integers, as those of DEL
	JoinEqual                 // equal replies, as those of MSET
)

// MaySplit reports whether a command with keys may be split.
func (s *Spec) MaySplit(argv [][]byte) bool {
	if s.Split.Conditions == nil {
		return s.Split.Join != 0
	}
	at := s.Keys.Positions(nil, argv)
	return !slices.ContainsFunc(argv[min(at[len(at)-1]+1+s.Split.ValuesPerKey, len(argv)):], func(option []byte) bool {
		return slices.ContainsFunc(s.Split.Conditions, func(c string) bool { return bytes.EqualFold(option, []byte(c)) })
	})
}
