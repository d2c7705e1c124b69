package geo

import (
	"bytes"
	"math"
	"strconv"
	"strings"
)

// LengthUnit is a unit of length, in meters.
type LengthUnit float64

// The supported units.
const (
	Meters     LengthUnit = 1
	Kilometers LengthUnit = 1000
	Feet       LengthUnit = 0.3048
	Miles      LengthUnit = 1609.34
)

// ParseUnit reads the name of a unit, in any case.
func ParseUnit(name []byte) (LengthUnit, bool) {
	switch strings.ToLower(string(name)) {
	case "m":
		return Meters, true
	case "km":
		return Kilometers, true
	case "ft":
		return Feet, true
	case "mi":
		return Miles, true
	}
	return 0, false
}

// Of converts a length in meters to this unit.
func (u LengthUnit) Of(meters float64) float64 { return meters / float64(u) }

// partsOfUnit gives distances four decimals.
const partsOfUnit = 10_000

func rounded(d float64) int64 { return int64(math.RoundToEven(float64(d * partsOfUnit))) }

// AppendDistance appends a distance in the format of replies, with four decimals.
func AppendDistance(dst []byte, d float64) []byte {
	n := rounded(d)
	if n < 0 {
		dst, n = append(dst, '-'), -n
	}
	dst = append(strconv.AppendInt(dst, n/partsOfUnit, 10), '.')
	part := strconv.AppendInt(make([]byte, 0, 5), partsOfUnit+n%partsOfUnit, 10)
	return append(dst, part[1:]...)
}

// AppendCoordinate appends a longitude or latitude in the format of replies, with up to seventeen
// decimals.
func AppendCoordinate(dst []byte, x float64) []byte {
	const decimals = 17
	from := len(dst)
	dst = strconv.AppendFloat(dst, x, 'f', decimals, 64)
	dst = bytes.TrimSuffix(bytes.TrimRight(dst, "0"), []byte("."))
	if string(dst[from:]) == "-0" {
		dst = append(dst[:from], '0')
	}
	return dst
}
