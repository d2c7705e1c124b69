package keyspace

import (
	"cmp"
	"errors"
	"math/big"
	"strconv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Increments whose result has to stay within bounds. If it would not, nothing is stored, or the bound is stored instead:
//
//	98 and 5, up to 100, saturated   100: 2 was added
//	98 and 5, up to 100, saturated   100, and 2 was added

// Errors of bounded increments.
var (
	// ErrInfinite means that the string is an infinite number, to which nothing can be added.
	ErrInfinite = errors.New("keyspace: number is infinite")
	// ErrAddedOverflow means that the difference between a number and its bound does not fit 64 bits.
	ErrAddedOverflow = errors.New("keyspace: difference overflows")
	// ErrAddedInfinite means that the difference between a number and its bound is not finite.
	ErrAddedInfinite = errors.New("keyspace: difference is not finite")
)

// IntStep is an increment of an integer, with the bounds of its result, both included.
type IntStep struct {
	By, Least, Most int64
	Saturate        bool
}

// From returns the result of the step for n, and what was added. ok is false if the result would be out of bounds.
func (s IntStep) From(n int64) (sum, added int64, ok bool, err error) {
	sum = n + s.By
	above, below := s.By > 0 && sum < n, s.By < 0 && sum > n // the sum does not fit 64 bits
	switch {
	case above || !below && sum > s.Most:
		sum = s.Most
	case below || sum < s.Least:
		sum = s.Least
	default:
		return sum, s.By, true, nil
	}
	if !s.Saturate {
		return n, 0, false, nil
	}
	added = sum - n
	if (added > 0) != (sum > n) {
		return n, 0, false, ErrAddedOverflow
	}
	return sum, added, true, nil
}

// FloatStep is an increment in the arithmetic of FloatSum, with the bounds of its result, both included. A nil bound is the last finite
// number, and an infinite one lies beyond it.
type FloatStep struct {
	By, Least, Most *big.Float
	Saturate        bool
}

// Ordered reports whether the lower bound is not above the upper one.
func (s FloatStep) Ordered() bool {
	return cmp.Or(s.Least, floatEnd(true)).Cmp(cmp.Or(s.Most, floatEnd(false))) <= 0
}

// From is IntStep.From.
func (s FloatStep) From(x *big.Float) (sum, added *big.Float, ok bool, err error) {
	var bound *big.Float
	sum = newFloat().Add(x, s.By)
	switch most, least := floatBound(s.Most, false), floatBound(s.Least, true); {
	case sum.Cmp(most) > 0:
		sum, bound = most, s.Most
	case sum.Cmp(least) < 0:
		sum, bound = least, s.Least
	default:
		return sum, newFloat().Sub(sum, x), true, nil
	}
	if !s.Saturate {
		return x, newFloat(), false, nil
	}
	if bound != nil && bound.IsInf() {
		return x, newFloat(), false, ErrAddedInfinite
	}
	added = newFloat().Sub(sum, x)
	if added.MantExp(nil) > floatExponentMax {
		return x, newFloat(), false, ErrAddedInfinite
	}
	return sum, added, true, nil
}

func newFloat() *big.Float { return new(big.Float).SetPrec(floatMantissaBits) }

// floatBound returns a bound that numbers can reach. negative says which end a missing bound stands for.
func floatBound(x *big.Float, negative bool) *big.Float {
	switch {
	case x == nil:
	case x.IsInf():
		negative = x.Signbit()
	default:
		return x
	}
	return floatEnd(negative)
}

// floatEnd returns the last finite number. negative says at which end.
func floatEnd(negative bool) *big.Float {
	most := newFloat().SetUint64(1<<floatMantissaBits - 1)
	most.SetMantExp(most, floatExponentMax-floatMantissaBits)
	if negative {
		most.Neg(most)
	}
	return most
}

// ParseFloat reads a number like FloatSum, but also accepts infinity.
func ParseFloat(b []byte) (*big.Float, bool) {
	x, infinite, ok := parseFloat(b)
	if infinite {
		return new(big.Float).SetInf(b[0] == '-'), true
	}
	return x, ok
}

// Life says how a write changes a key's deadline. The zero value leaves it as it is.
type Life struct {
	Deadline int64 // in milliseconds of log time; 0 means none. One that has passed deletes the key
	IfNone   bool  // set the deadline only if the key has neither a deadline nor a lease
	Persist  bool  // remove deadline or lease
}

// IncrementWithin applies a step to the integer at key, 0 if there is none. It returns the result and what was added. If the step would leave
// its bounds, nothing changes, not even the deadline.
func (tx *Tx) IncrementWithin(key []byte, s IntStep, l Life) (n, added int64, err error) {
	it, there, err := tx.str(key)
	if err != nil {
		return 0, 0, err
	}
	if there {
		if n, there = tx.integer(&it); !there {
			return 0, 0, ErrNotInteger
		}
	}
	n, added, ok, err := s.From(n)
	if ok {
		var digits [intBytesMax]byte
		tx.putNumber(key, it, HintContent, strconv.AppendInt(digits[:0], n, 10), l, "incrby")
	}
	return n, added, err
}

// IncrementFloatWithin is IncrementWithin for numbers with fractions. Both results have the form of FloatSum.
func (tx *Tx) IncrementFloatWithin(key []byte, s FloatStep, l Life) (sum, added []byte, err error) {
	it, there, err := tx.str(key)
	if err != nil {
		return nil, nil, err
	}
	x := newFloat()
	if there {
		tx.Numbers(tx.Value(it))
		if x, there = ParseFloat(tx.Value(it)); !there {
			return nil, nil, ErrNotFloat
		}
		if x.IsInf() {
			return nil, nil, ErrInfinite
		}
	}
	x, difference, ok, err := s.From(x)
	if err != nil {
		return nil, nil, err
	}
	sum = formatFloat(x)
	if ok {
		tx.putNumber(key, it, HintBytes, sum, l, "incrbyfloat")
	}
	return sum, formatFloat(difference), nil
}

// putNumber stores the new value of an item, which may not exist yet.
func (tx *Tx) putNumber(key []byte, it mvcc.Item, hint uint8, value []byte, l Life, event string) {
	a := mvcc.Attr{Type: mvcc.String, Hint: hint, Deadline: it.Deadline, Lease: it.Lease}
	mortal := a.Deadline != 0 || a.Lease != 0
	expires := l.Deadline != 0 && !(l.IfNone && mortal)
	switch {
	case expires && l.Deadline <= tx.passed:
		if tx.Delete(key) {
			tx.Notify(ClassGeneric, "del", key)
		}
		return
	case expires, l.Persist:
		a.Deadline, a.Lease = l.Deadline, 0
	}
	tx.Put(key, a, value)
	tx.Notify(ClassString, event, key)
	switch {
	case expires:
		tx.Notify(ClassGeneric, "expire", key)
	case l.Persist && mortal:
		tx.Notify(ClassGeneric, "persist", key)
	}
}

// Integer returns the integer at key, 0 if there is none; false if the value is something else. The look-up leaves no trace.
func (v *View) Integer(key []byte) (int64, bool) {
	it, there := v.Find(key)
	if !there {
		return 0, true
	}
	if it.Type != mvcc.String {
		return 0, false
	}
	return ParseInt(v.Peek(it))
}
