// Package outside holds the suites that run other projects' clients and parsers. It is a module of
// its own, so that the server does not depend on them.
//
//	make suite NAME=outside
package outside
