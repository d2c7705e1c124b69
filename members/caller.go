package members

import (
	"bytes"
	"fmt"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/replica"
)

// The members' key outlasts a removal, a resume and a restore. So a node adds its IDs to that
// password, and may run nothing but RAFT HELLO unless it is a member. RAFT HELLO is how it learns
// that it is none, and how a member that is behind learns the address of a newcomer.

// Caller is the node that has logged in with the members' key. Release 0.13.0 sends no IDs,
// which gives the zero value.
type Caller struct{ groupID, nodeID uint64 }

func (c Caller) password(key string) string { return fmt.Sprintf("%s %d %d", key, c.groupID, c.nodeID) }

// ParseCaller splits the password of a member's login.
func ParseCaller(password []byte) (key []byte, c Caller) {
	key, ids, _ := bytes.Cut(password, []byte(" "))
	if _, err := fmt.Sscanf(string(ids), "%d %d", &c.groupID, &c.nodeID); err != nil {
		return password, Caller{}
	}
	return key, c
}

// IsMember reports whether the group of r, with its semantics version, takes calls from the node.
func (c Caller) IsMember(r *replica.Replica, semantics uint64) bool {
	if c == (Caller{}) {
		return semantics < uint64(keyspace.SemanticsOfLockOut)
	}
	return c.groupID == r.Cluster() && !r.Refuses(c.nodeID)
}

// memberPasswords returns the passwords to try. Release 0.13.0 accepts only the bare key.
func (g *Group) memberPasswords(key string) []string {
	switch {
	case key == "":
		return nil
	case !g.Running():
		return []string{key}
	}
	return []string{Caller{g.replica.Cluster(), g.replica.ID()}.password(key), key}
}
