//go:build !linux

package main

import "os"

// dataSync is the closest portable equivalent of fdatasync.
func dataSync(f *os.File) error { return f.Sync() }
