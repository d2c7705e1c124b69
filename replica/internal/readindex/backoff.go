package readindex

import "time"

// A holder that stalls stops all writes until its lease expires. The averages of its lag have
// forgotten that a second later, so a machine that swaps would stop the group again and again.
// Therefore each further stall doubles the time for which the member gets no lease:
//
//	stall               1     2     3      4      ...   7 and later
//	no lease for        0     5 s   10 s   20 s         160 s
//
// Meanwhile the member confirms its reads with the leader, which delays only its own clients.
const (
	// stallRenewals is at how many renewals in a row a holder must lack the same entry. A time
	// would blame the holders for a pause of the leader.
	stallRenewals = 3

	backoffMin = 5 * time.Second
	backoffMax = 32 * backoffMin
	// stallsForgottenAfter is for how long after a backoff another stall counts as a repetition.
	stallsForgottenAfter = 30 * time.Second
)

// leaseBackoff is the leader's record of one member's stalls.
type leaseBackoff struct {
	blockedIndex uint64 // an entry that has waited only for this member; 0 if there is none
	renewals     int    // at which that entry has waited
	until        time.Duration
	next         time.Duration // the length of the next backoff
}

// observe is called at each renewal.
func (b *leaseBackoff) observe(now time.Duration, blockedIndex uint64) {
	if blockedIndex != b.blockedIndex {
		b.blockedIndex, b.renewals = blockedIndex, 0
	}
	if blockedIndex == 0 {
		return
	}
	if b.renewals++; b.renewals != stallRenewals {
		return
	}
	if now > b.until+stallsForgottenAfter {
		b.next = 0
	}
	b.until, b.next = now+b.next, min(max(2*b.next, backoffMin), backoffMax)
}
