package sm

// IndexesNeedUpdate reports whether UpdateIndexes has anything to do.
func (m *Machine) IndexesNeedUpdate(bytesMax int64) bool {
	defer m.RUnlock()
	return m.RLock() && m.Space().IndexesNeedUpdate(bytesMax)
}

// UpdateIndexes does some of the work on this node's search indexes, and reports whether more is
// due: see keyspace.Space.UpdateIndexes. Calls must not overlap.
func (m *Machine) UpdateIndexes(bytesMax int64, stop <-chan struct{}) (more bool) {
	defer m.RUnlock()
	stopped := false
	return m.RLock() && m.Space().UpdateIndexes(bytesMax, func() bool {
		select {
		case <-stop:
			stopped = true
		default:
			stopped = stopped || m.closing.Load()
		}
		return stopped
	})
}
