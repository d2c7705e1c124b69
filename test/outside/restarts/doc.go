// Package restarts measures what real client libraries notice when members are restarted, killed or
// cut off. `make restarts` runs the full form, which also measures Redis with Sentinels.
//
// Each client appends 0, 1, 2, ... to a list of its own, and never repeats a number itself. So a
// number that is in the list twice was doubled by the library's retry, and an acknowledged one that
// is missing was lost. An odd number begins a pipeline of ten commands, so a library that repeats
// a pipeline that was answered in part doubles it.
//
// The programs in the folder clients get a route, a key and addresses as arguments. They print one
// line for each number: "ok", or the error.
package restarts
