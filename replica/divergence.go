package replica

import (
	"strings"

	"github.com/redoubt-db/redoubt/replica/internal/core"
)

// ReportsAhead reports whether the reason given to Options.OnFatal says that this member has
// committed entries which its leader lacks.
func ReportsAhead(reason string) bool { return strings.Contains(reason, core.ErrAhead.Error()) }
