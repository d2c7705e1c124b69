package main

import (
	"slices"
	"strings"
	"unsafe"
)

// secretOptions are the options whose values must not appear in the process list.
var secretOptions = []string{"requirepass", "masterauth", "tls-key-file-pass", "tls-client-key-file-pass", "user", "pass"}

// hideSecrets returns a copy of the command line and overwrites the passwords in the original, so
// that ps prints asterisks. Passwords in a configuration file or on standard input never appear
// there.
func hideSecrets(args []string) []string {
	copied := make([]string, len(args))
	secret, needsValue := false, false // the next arguments are values of a secret option; that option still needs its first value
	for i, arg := range args {
		copied[i] = strings.Clone(arg)
		name, option := strings.CutPrefix(copied[i], "-")
		if !option || needsValue { // an option takes the next argument, whatever it looks like
			if secret {
				overwrite(arg)
			}
			needsValue = false
			continue
		}
		name = strings.TrimPrefix(name, "-")
		end := strings.IndexAny(name, " =")
		if end < 0 {
			end = len(name)
		}
		secret = slices.Contains(secretOptions, strings.ToLower(name[:end]))
		needsValue = secret && end == len(name)
		if secret && !needsValue { // "--requirepass secret" in one argument
			overwrite(arg[len(arg)-len(name)+end+1:])
		}
	}
	return copied
}

// overwrite fills the memory of a string of os.Args with asterisks. That memory belongs to the
// process, and the kernel reads the command line from it.
func overwrite(arg string) {
	b := unsafe.Slice(unsafe.StringData(arg), len(arg))
	for i := range b {
		b[i] = '*'
	}
}
