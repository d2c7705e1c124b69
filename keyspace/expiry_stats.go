package keyspace

// MeanTTL returns the average time to live of the database's keys that have a deadline, in
// milliseconds.
func (v *View) MeanTTL() int64 {
	q := v.space.keyDeadlines.queuesByKeyspace[v.keyspace]
	if q == nil {
		return 0
	}
	return max(0, q.Mean()-v.estimatedNowMillis)
}

// HashesWithDeadlines returns how many hashes of the database have fields with a deadline.
func (v *View) HashesWithDeadlines() int {
	return len(v.space.fieldDeadlines.earliestByHash[v.keyspace])
}
