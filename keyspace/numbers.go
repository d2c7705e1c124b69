package keyspace

import "github.com/redoubt-db/redoubt/keyspace/internal/number"

// FloatSum is [number.Sum], the arithmetic of INCRBYFLOAT.
func FloatSum(a, b []byte) ([]byte, error) { return number.Sum(a, b) }

// LeadingFloat is [number.LeadingFloat], which reads like C's strtod.
func LeadingFloat(b []byte) (f float64, n int, outOfRange bool) { return number.LeadingFloat(b) }
