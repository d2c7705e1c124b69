package members

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
)

// The file MEMBERS of a local member has a hash of the last list in join that has led to its group.
// That tells an edit of the list from a stranger that has taken over its addresses.

// noConfirmedJoin is the record of a member whose group no list has led to.
const noConfirmedJoin = "none"

func (l *Lifecycle) joinHash() string {
	view := l.g.Conf.View()
	names := slices.Concat(addressList(view.String("join")), addressList(view.String("initial-cluster")))
	slices.Sort(names)
	sum := sha256.Sum256(fmt.Appendln(nil, names))
	return hex.EncodeToString(sum[:8])
}

func (l *Lifecycle) joinStatus() lifecycle.JoinStatus {
	switch *l.confirmedJoin.Load() {
	case "":
		return lifecycle.JoinUnrecorded
	case l.joinHash():
		return lifecycle.JoinConfirmed
	}
	return lifecycle.JoinEdited
}

// setJoinStatus takes effect on the disk when MEMBERS is written next.
func (l *Lifecycle) setJoinStatus(status lifecycle.JoinStatus) {
	switch status {
	case l.joinStatus():
	case lifecycle.JoinConfirmed:
		l.confirmedJoin.Store(new(l.joinHash()))
	case lifecycle.JoinEdited:
		l.confirmedJoin.Store(new(noConfirmedJoin))
	}
}
