package command

import (
	"math"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// parseFloat accepts what Redis' getDoubleFromObject accepts: strtod must consume the whole
// argument, and leading space, NaN, overflow and underflow to zero are errors.
func parseFloat(b []byte) (float64, bool) {
	if len(b) == 0 || b[0] == ' ' || '\t' <= b[0] && b[0] <= '\r' {
		return 0, false
	}
	f, n, outside := keyspace.LeadingFloat(b)
	if n != len(b) || math.IsNaN(f) || outside {
		return 0, false
	}
	return f, true
}

// notation is how a reply writes floating-point numbers.
type notation struct {
	isShort bool // the fewest digits, as from Redis 7.2 on; otherwise 17 digits
}

func (n notation) double(f float64) resp.Value {
	if n.isShort {
		return resp.ShortDouble(f)
	}
	return resp.Double(f)
}

func (c *ReadCall) notation() notation {
	return notation{c.View.Since(keyspace.SemanticsOfShortDoubles) && !c.WantsLongDoubles}
}

func (c *WriteCall) notation() notation {
	return notation{c.Tx.Since(keyspace.SemanticsOfShortDoubles) && !c.WantsLongDoubles}
}
