package keyspace

// NextDeadline returns the earliest deadline of any key, field or shared lease, in milliseconds of
// log time.
func (s *Space) NextDeadline() (deadline int64, ok bool) {
	deadline, ok = s.keyDeadlines.next()
	if field, some := s.fieldDeadlines.next(); some && (!ok || field < deadline) {
		deadline, ok = field, true
	}
	if shared, some := s.Leases.Next(); some && (!ok || shared < deadline) {
		return shared, true
	}
	return deadline, ok
}
