// Package overload offers servers more requests than they can serve, from clients that time out,
// reconnect and retry. `make overload` runs it at full length, and compares the rate of replies
// with that of a plain queue.
package overload
