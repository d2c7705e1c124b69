package simulate

import (
	"slices"
	"time"
)

// Loss says that a key has gone back to an earlier value, from which its history has continued.
type Loss struct {
	Key       string
	Count     int           // of the losses between two reads
	IsEmptied bool          // no write has remained
	SeenAt    time.Duration // when a client saw the oldest of the lost writes
}

// Tolerate lets keys lose their last writes until TakeLosses, whose caller judges that. All other
// rules still hold, and a lost write must stay lost.
func (l *Ledger) Tolerate() { l.isTolerant = true }

// TakeLosses ends Tolerate. The caller has just read all keys.
func (l *Ledger) TakeLosses() (losses []Loss) {
	for key, h := range l.keys {
		if h.before != nil {
			l.run.Failf("key %s: a write is lost after the last read", key)
		}
	}
	losses = l.losses
	l.losses = nil
	l.isTolerant = false
	return losses
}

func (h *keyHistory) hasOther(token string, position int) bool {
	return position < len(h.tokens) && h.tokens[position] != "" && h.tokens[position] != token
}

func (h *keyHistory) contradicts(value []byte) bool {
	for i := range len(value) / tokenBytes {
		if h.hasOther(tokenAt(value, i), i) {
			return true
		}
	}
	return false
}

// tokenAt returns "" beyond the end.
func tokenAt(value []byte, position int) string {
	if end := (position + 1) * tokenBytes; end <= len(value) {
		return string(value[end-tokenBytes : end])
	}
	return ""
}

// tolerateLoss begins another history with this call, if that is permitted. Other calls in progress
// may belong to either, and are no longer judged.
func (c *Call) tolerateLoss() {
	old := c.history
	if !c.ledger.isTolerant || old.forgotten {
		return
	}
	h := newKeyHistory()
	h.refused = old.refused
	h.lost = old.lost
	h.before = old
	h.lossCount = 1
	if old.before != nil {
		h.before = old.before
		h.lossCount = old.lossCount + 1
	}
	old.forgotten = true
	c.ledger.keys[c.Key] = h
	c.history = h
	c.seenCount = 0
}

// measureLoss compares the first read after a loss with the history before it.
func (c *Call) measureLoss(value []byte) {
	h := c.history
	if h.before == nil || h.forgotten {
		return
	}
	old := h.before
	firstLost := -1
	h.before = nil
	for i, token := range slices.Backward(old.tokens) {
		if token != "" && token != tokenAt(value, i) {
			firstLost = i
			h.lost[token] = old.acknowledged[token]
		}
	}
	if firstLost < 0 {
		c.failf("a write is lost: it was applied to an old value, and the newer one is back")
		return
	}
	isEmptied := !slices.ContainsFunc(old.tokens[:firstLost], func(token string) bool { return token != "" })
	c.ledger.losses = append(c.ledger.losses, Loss{c.Key, h.lossCount, isEmptied, old.seenAt[firstLost]})
}
