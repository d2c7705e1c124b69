// Package diskfit runs full caches on file systems of exactly the size that docs/cache.md asks for,
// while other work needs space or keeps files. It needs root, and memory for the file systems.
//
//	make suite NAME=diskfit ARGS="-all -megabytes 512"
package diskfit
