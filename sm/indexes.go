package sm

import "github.com/redoubt-db/redoubt/keyspace"

// IndexesNeedUpdate reports whether UpdateIndexes has anything to do.
func (m *Machine) IndexesNeedUpdate(limits keyspace.IndexLimits) bool {
	defer m.RUnlock()
	return m.RLock() && m.Space().IndexesNeedUpdate(limits)
}

// UpdateIndexes does some of the work on this node's search indexes: see
// keyspace.Space.UpdateIndexes. Calls must not overlap.
func (m *Machine) UpdateIndexes(limits keyspace.IndexLimits, stop <-chan struct{}) (more bool, tooLarge []string) {
	defer m.RUnlock()
	if !m.RLock() {
		return false, nil
	}
	stopped := false
	return m.Space().UpdateIndexes(limits, func() bool {
		select {
		case <-stop:
			stopped = true
		default:
			stopped = stopped || m.closing.Load()
		}
		return stopped
	})
}
