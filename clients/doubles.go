package clients

import (
	"fmt"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// hasLongDoubles reports whether a version of Redis writes floating-point numbers with 17 digits.
func hasLongDoubles(version string) bool {
	var major, minor int
	_, err := fmt.Sscanf(version, "%d.%d", &major, &minor)
	return err == nil && (major < 7 || major == 7 && minor < 2)
}

// formatDouble appends a number in the notation of this node's replies.
func (svc *Service) formatDouble(dst []byte, f float64) []byte {
	if svc.longDoubles.Load() || !svc.hasSemantics(keyspace.SemanticsOfShortDoubles) {
		return resp.FormatDouble(dst, f)
	}
	return resp.FormatShortDouble(dst, f)
}
