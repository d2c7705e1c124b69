package redisdir

import (
	"bytes"
	"slices"
	"strings"
)

// Redis' query engine logs its changes under internal names, with or without a leading underscore:
//
//	FT._CREATEIFNX, FT._ALTERIFNX        FT.CREATE, FT.ALTER
//	FT._DROPINDEXIFX, FT._DROPIFX        FT.DROPINDEX. With _FORCEKEEPDOCS, deleted documents are logged separately
//	FT._ALIASADDIFNX, FT._ALIASDELIFX    FT.ALIASUPDATE, FT.ALIASDEL
//	FT.DICTADD, FT.DICTDEL               dropped: only spell checking uses dictionaries
//
// SKIPINITIALSCAN is removed, because it only lasts until a server loads its data again.

// translateSearch is Translate for the commands of the query engine.
func translateSearch(name string, args [][]byte) [][]byte {
	if len(args) < 2 {
		return args
	}
	switch name = strings.TrimPrefix(name, "_"); name {
	case "FT.CREATE", "FT._CREATEIFNX":
		name, args = "FT.CREATE", withoutSkipInitialScan(args)
	case "FT.ALTER", "FT._ALTERIFNX":
		name, args = "FT.ALTER", withoutSkipInitialScan(args)
	case "FT.DROPINDEX", "FT._DROPINDEXIFX", "FT.DROP", "FT._DROPIFX":
		deletes := argEquals(args, 2, "DD") || len(args) == 2 && !strings.Contains(name, "INDEX")
		if name, args = "FT.DROPINDEX", args[:2:2]; deletes {
			args = append(args, []byte("DD"))
		}
	case "FT.ALIASADD", "FT._ALIASADDIFNX":
		name = "FT.ALIASUPDATE"
	case "FT._ALIASDELIFX":
		name = "FT.ALIASDEL"
	case "FT.DICTADD", "FT.DICTDEL":
		return nil
	}
	args[0] = []byte(name)
	return args
}

func withoutSkipInitialScan(args [][]byte) [][]byte {
	for i := 2; i < len(args) && !argEquals(args, i, "SCHEMA"); i++ {
		if argEquals(args, i, "SKIPINITIALSCAN") {
			return slices.Delete(args, i, i+1)
		}
	}
	return args
}

// ChangesOnlyIndexes reports whether a translated command changes search indexes, and no key.
func ChangesOnlyIndexes(args [][]byte) bool {
	if len(args) < 2 || !bytes.HasPrefix(args[0], []byte("FT.")) {
		return false
	}
	switch string(args[0]) {
	case "FT.CREATE", "FT.ALTER", "FT.ALIASUPDATE", "FT.ALIASDEL", "FT.SYNUPDATE", "FT._RESTOREIFNX":
		return true
	}
	return string(args[0]) == "FT.DROPINDEX" && len(args) == 2
}
