package rdb

import (
	"bytes"
	"io"
)

// ValkeyAux is the auxiliary field with which Valkey begins its files, also in Redis' format.
const ValkeyAux = "valkey-ver"

// IsValkeyFile reports whether r begins like an RDB file that was written by or for Valkey.
func IsValkeyFile(r io.Reader) bool {
	firstAux := append([]byte{byte(opAux), byte(len(ValkeyAux))}, ValkeyAux...)
	head := make([]byte, headBytes+len(firstAux))
	_, err := io.ReadFull(r, head)
	return err == nil && (hasValkeyMagic(head) || bytes.HasSuffix(head, firstAux))
}

func hasValkeyMagic(head []byte) bool {
	return bytes.HasPrefix(head, []byte(magicValkey)) || bytes.HasPrefix(head, []byte(magicCompressed))
}

// HasMagic reports whether the first bytes of a file are those of an RDB file.
func HasMagic(head []byte) bool { return bytes.HasPrefix(head, []byte(magic)) || hasValkeyMagic(head) }
