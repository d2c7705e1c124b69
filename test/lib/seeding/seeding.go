// Package seeding gives the random tests of all packages one seed. CI sets a fixed one, so that a
// failure there can be repeated, and `make release-check` a new one.
package seeding

import (
	"fmt"
	"os"
	"strconv"
)

const variable = "REDOUBT_TEST_SEED"

// Or returns the seed that the environment sets, or otherwise the test's own. It panics if that is
// not a positive number.
func Or(own uint64) uint64 {
	text := os.Getenv(variable)
	if text == "" {
		return own
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil || seed == 0 {
		panic(fmt.Sprintf("%s=%s is not a positive number", variable, text))
	}
	return seed
}
