// Package lint checks rules of the house style and the design in the source itself: which package
// may import which, that the core is a pure function of the log, and what no file may contain. It
// consists of tests only.
package lint
