// Package overload offers servers more requests than they can serve, from clients that time out,
// reconnect and retry. `make overload` runs it at full length, and checks the rates too.
package overload
