// Package invariants turns on checks that are too slow for production. There are two ways:
//
//   - `make test` sets a variable with the linker. So the tests use the packages that `make build`
//     has compiled, and production pays one branch for each check.
//   - The build tag invariants also turns on the checks of Pebble, as the race detector does. It
//     compiles Pebble and all packages that use it a second time.
package invariants
