//go:build tidy

package etcd

// This import is never compiled. It keeps a newer genproto in go.mod than the one that Pebble's package of errors asks for. That one still has the
// packages that gRPC now takes from modules of their own, so programs that import ours would fail with "ambiguous import".
import _ "google.golang.org/genproto/protobuf/field_mask"
