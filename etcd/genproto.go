//go:build tidy

package etcd

// This import is never compiled. It keeps a newer genproto in go.mod than the one that Pebble's
// errors package requires. The older one still contains packages that gRPC now gets from separate
// modules, so programs that import ours would fail with "ambiguous import".
import _ "google.golang.org/genproto/protobuf/field_mask"
