package number

import (
	"bytes"
	"errors"
	"math/big"
	"strings"
	"testing"
)

func TestFloatSum(t *testing.T) {
	for _, c := range []struct {
		a, b, want string
		err        error
	}{
		{"3.0e3", "200", "3200", nil},
		{"0.1", "0.2", "0.3", nil},
		{"10.5", "0.1", "10.6", nil},
		{"-0.5", "0.5", "0", nil},
		{"-0.0", "-0.0", "0", nil},
		{"1", "0.00000000000000001", "1.00000000000000001", nil},
		{"9223372036854775807", "1", "9223372036854775808", nil},
		{"18446744073709551615", "2", "18446744073709551616", nil}, // 65 bits: a tie, rounded to even
		{"0x1p-1", ".5", "1", nil},
		{"1", "inf", "", ErrNaN},
		{"inf", "-inf", "", ErrNaN},
		{"1e4932", "1e4932", "", ErrNaN},
		{"1", "nan", "", ErrNotFloat},
		{"1", "1e4933", "", ErrNotFloat},
		{"1", "1e-4951", "", ErrNotFloat},
		{"1", "1e-4950", "1", nil},
		{"1", "0x1p16384", "", ErrNotFloat},
		{"1", "0x1p-16446", "", ErrNotFloat},
		{"1", "0x1.1p-16446", "1", nil},
		{"0x1p16382", "0x1p16382", new(big.Int).Lsh(big.NewInt(1), 16383).String(), nil},
		{"0", "6e-18", "0.00000000000000001", nil},
		{"0", "4e-18", "0", nil},
		{"1", strings.Repeat("0", 5119), "1", nil},
		{"1", strings.Repeat("0", 5120), "", ErrNotFloat},
		{"1", "1 ", "", ErrNotFloat},
		{"", "1", "", ErrNotFloat},
	} {
		got, err := Sum([]byte(c.a), []byte(c.b))
		if string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("Sum(%s, %s) = %s, %v, want %s, %v", c.a, c.b, got, err, c.want, c.err)
		}
	}
}

// FuzzFloatSum: a sum is a number again, and adding 0 to it does not change it.
func FuzzFloatSum(f *testing.F) {
	for _, s := range []string{"0.1", "-1e5", "0x1.8p-3", "inf", "1e-4950", "9999999999999999999.9", "+.5", "5.", "e", "0x"} {
		f.Add([]byte(s), []byte("1"))
	}
	f.Fuzz(func(t *testing.T, a, b []byte) {
		sum, err := Sum(a, b)
		if err != nil {
			return
		}
		again, err := Sum(sum, []byte("0"))
		if err != nil || len(sum) <= 18 && !bytes.Equal(again, sum) {
			t.Fatalf("%q + %q = %q, and + 0 = %q, %v", a, b, sum, again, err)
		}
	})
}
