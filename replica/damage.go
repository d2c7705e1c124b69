package replica

import (
	"strings"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// ReportsDamage reports whether the text of an error, or the reason given to Options.OnFatal, says
// that this member's log has lost entries.
func ReportsDamage(reason string) bool { return strings.Contains(reason, raftlog.ErrDamaged.Error()) }
