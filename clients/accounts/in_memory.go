package accounts

import (
	"errors"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
)

// With "durability memory", the members join a new group whenever most of them have restarted. The
// members' key cannot admit them there, since it is in every backup.

var errLocksMembersOut = errors.New("with durability memory, this would lock the members out when most of them restart: " +
	"first set join-password, and join-user if needed, in the configuration of each member")

// locksMembersOut reports whether changes close the default user to a member in memory that has no
// other login for joining.
func (u *Users) locksMembersOut(now AppliedUsers, changes []keyspace.User) bool {
	view := u.Conf.View()
	hasCertificateUser := view.Bool("tls-cluster") && view.String("tls-auth-clients-user") != "off"
	hasOtherMembers := now.space.UserLine(MembersUser) != "" && now.space.UserLine(singleNodeLine) == ""
	if !view.IsInMemory() || view.JoinLogin().Password != "" || hasCertificateUser || !hasOtherMembers {
		return false
	}
	return u.joinsWithoutLogin(now.User(acl.Default)) && slices.ContainsFunc(changes, func(c keyspace.User) bool {
		after := userAfter(c)
		return c.Name == acl.Default && after != nil && !u.joinsWithoutLogin(after)
	})
}

func (u *Users) joinsWithoutLogin(user *acl.User) bool {
	rights := u.Commands.Rights(user)
	lacks := func(command string) bool {
		id, _ := u.Commands.ID(command)
		return rights != nil && rights.Judge(id, [][]byte{[]byte("RAFT")}, nil).Missing != acl.Nothing
	}
	return user.On && user.NoPass && !lacks("raft|hello") && !lacks("raft|add")
}
