// Package argv reads the arguments of session commands, and has the errors for wrong ones.
package argv

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/resp"
)

// Errors for wrong arguments.
var (
	ErrSyntax     = resp.Error("ERR syntax error")
	ErrNotInteger = resp.Error("ERR value is not an integer or out of range")
)

// Is reports whether an argument equals an ASCII word, ignoring case. The check of the length
// excludes characters outside ASCII that EqualFold takes for letters, such as the Kelvin sign for
// K: they have more bytes.
func Is(arg []byte, word string) bool {
	return len(arg) == len(word) && strings.EqualFold(string(arg), word)
}

// Uint parses a number from 0 to the largest int64.
func Uint(b []byte) (uint64, bool) {
	n, err := strconv.ParseUint(string(b), 10, 63)
	return n, err == nil
}

// Clip returns the part of an argument that Redis shows in an error: at most n bytes, up to the
// first zero.
func Clip(b []byte, n int) string {
	if i := bytes.IndexByte(b, 0); i >= 0 {
		b = b[:i]
	}
	if len(b) > n {
		b = b[:n]
	}
	return string(b)
}

// WrongSubcommand returns the error of a command that parses its subcommands itself, such as DEBUG.
func WrongSubcommand(name string, sub []byte) resp.Value {
	return resp.Error("ERR unknown subcommand or wrong number of arguments for '" + Clip(sub, 128) + "'. Try " + name + " HELP.")
}

// Clone returns a copy of args that stays valid when the input buffer is reused.
func Clone(args [][]byte) [][]byte {
	size := 0
	for _, a := range args {
		size += len(a)
	}
	own, all := make([][]byte, len(args)), make([]byte, 0, size)
	for i, a := range args {
		all = append(all, a...)
		own[i] = slices.Clip(all[len(all)-len(a):])
	}
	return own
}

// UnknownSubcommand returns the error of a container for a subcommand that it does not have.
func UnknownSubcommand(name string, sub []byte) resp.Value {
	return resp.Error("ERR unknown subcommand '" + Clip(sub, 128) + "'. Try " + strings.ToUpper(name) + " HELP.")
}
