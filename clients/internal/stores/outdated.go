package stores

import (
	"bytes"
	"slices"

	"github.com/redoubt-db/redoubt/command"
)

// LeavesKeysCurrent reports whether a cache has nothing outdated if it drops a write. A pop that
// nobody gets leaves its element for the next worker. A write that only creates changes no value,
// and its key may be another client's lock.
func LeavesKeysCurrent(spec *command.Spec, args [][]byte) bool {
	switch spec.Name {
	case "LPOP", "RPOP", "LMPOP", "LMOVE", "LMOVEM", "RPOPLPUSH", "SPOP", "ZPOPMIN", "ZPOPMAX", "ZMPOP":
		return true
	case "SETNX", "MSETNX", "HSETNX":
		return true
	case "SET":
		return slices.ContainsFunc(args[3:], func(option []byte) bool { return bytes.EqualFold(option, []byte("NX")) })
	}
	return spec.Flags&command.Blocking != 0
}
