package members

import (
	"maps"
	"time"

	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
)

// A request to a machine that is gone takes dialMax to fail, and the members need several surveys
// to agree on a resume. A shorter timeout would never hear a distant member. So a contact that has
// timed out is asked in the background, and surveys repeat its failure without waiting.
//
// A decision needs answers that are newer than this node's report, so it never uses that of a
// probe. Any result but a timeout merely makes the next survey ask the contact again.

// probe is a request to a silent contact.
type probe struct {
	lastFailure lifecycle.Answer
	request     *surveyRequest
}

// probesSilentContacts reports whether a node may be about to resume its group.
func probesSilentContacts(self *lifecycle.Report) bool {
	return self.State == lifecycle.Running && !self.HasLeader && !self.IsLocal
}

// collectProbes is called before a survey. It leaves only probes of contacts that are still silent.
func (l *Lifecycle) collectProbes(self *lifecycle.Report) {
	for contact, p := range maps.Clone(l.probesByContact) {
		select {
		case <-p.request.done:
		default:
			continue
		}
		delete(l.probesByContact, contact)
		_, wasAsked := l.hellos[contact]
		if wasAsked && p.request.isSilent && time.Since(p.request.endedAt) < dialMax {
			l.concludeRequest(self, p.request)
		}
	}
}
