package raftlog

// Bytes returns the size of the records in the log's segments.
func (l *Log) Bytes() (n int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range l.segments {
		n += s.endOffset
	}
	return n
}
