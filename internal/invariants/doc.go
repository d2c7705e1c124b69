// Package invariants turns on checks that are too slow for production. The package tests run with
// them: go test -tags invariants.
package invariants
