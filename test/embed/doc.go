// Package embed runs a node inside a Go program, as other programs do. It is a separate module that
// requires Redoubt's.
//
//	cd test/embed && go test ./...
package embed
