package accounts

import "github.com/redoubt-db/redoubt/keyspace"

// StartUnchanged is Start for a restart that the program has ordered itself. It imports nothing,
// and keeps the record, so that an edit still counts as one when an operator restarts the node.
func (u *Users) StartUnchanged(s Startup) error {
	if !u.GroupSupportsUsers() {
		return u.Start(s)
	}
	u.startup = s
	u.configuredUsers.Store(nil)
	u.ReadState(func(space *keyspace.Space) {
		list, _ := space.Users()
		u.Update(list, true)
	})
	u.files.mu.Lock()
	defer u.files.mu.Unlock()
	u.files.record, u.files.save = s.Last, s.Save
	return nil
}
