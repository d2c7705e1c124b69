// Package timing checks the promises that depend on time. Whole nodes run on a simulated clock, so
// a busy machine changes no result, and each check is exact and runs once.
package timing
