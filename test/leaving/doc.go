// Package leaving checks that a node runs what a client has sent, and delivers whole replies,
// however the client leaves and whatever the transport.
package leaving
