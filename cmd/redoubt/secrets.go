package main

import (
	"strings"
	"unsafe"

	"github.com/redoubt-db/redoubt/conf"
)

// hideSecrets returns a copy of the command line and overwrites the passwords in the original, so
// that ps prints asterisks. Passwords in a configuration file or on standard input never appear
// there.
func hideSecrets(args []string) []string {
	directives := conf.Default().View()
	copied := make([]string, len(args))
	secret, needsValue := false, false // the next arguments are values of a secret option; that option still needs its first value
	isUser := false
	for i, arg := range args {
		copied[i] = strings.Clone(arg)
		name, option := strings.CutPrefix(copied[i], "-")
		// An option takes the next argument, whatever it looks like. Later ones may be rules of a
		// user, such as -@admin.
		if !option || needsValue || isUser && !strings.HasPrefix(name, "-") {
			if secret {
				overwrite(arg)
			}
			needsValue = false
			continue
		}
		name = strings.TrimPrefix(name, "-")
		end := strings.IndexAny(name, " \t=")
		if end < 0 {
			end = len(name)
		}
		secret = directives.IsSecret(name[:end]) || name[:end] == "pass" // the password of the tools
		isUser = strings.EqualFold(name[:end], "user")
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
