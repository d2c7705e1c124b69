// Package manual runs the examples of README.md, SECURITY.md and all pages in docs. It reads the
// pages themselves, so a new example is tested without a change here.
//
// The examples of a page run in order, by default against one new node:
//
//   - A line after "> " is sent to the node. The lines below it are the expected reply.
//   - A line after "$ " runs in bash. The lines below it are the expected output.
//   - Each command of an sh block runs in bash, and must succeed.
//   - Any other block without a language is loaded as a configuration file.
//
// Comparisons ignore comments and the amount of white space, and a last line "..." matches the
// rest. Every address is mapped to a free loopback port, and every path and bucket to a temporary
// folder.
//
// testdata/setup.txt provides what a page assumes, such as a group with a dead member. An example
// that cannot run fails the test, unless the table exceptions lists it. A test in another package
// that has the set-up for an example gets its text from [Example].
package manual
