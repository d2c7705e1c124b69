package clients

// A long request passes through its session's input and its loop's staged writes. Both borrow the
// memory from the node's pool, each as its only owner, and return it when they are empty.

// presizeInput moves an incomplete request to a spare buffer for all of it, unless the input has
// space for more bytes. It allocates nothing, since the client may never send what it announces.
func (s *Session) presizeInput(more int) {
	in := &s.input
	need, whole := len(in.buf)+more, in.parsedBytes+in.reader.Want()
	if need <= cap(in.buf) || whole <= spareInputBytesMax || whole < need || s.admission.isWaiting {
		return
	}
	if spare := s.svc.replica.Buffers().Spare(whole); spare != nil {
		in.buf = append(spare, in.buf...)
	}
}

// releaseInput gives up an input buffer whose commands have all run.
func (s *Session) releaseInput() {
	if cap(s.input.buf) > spareInputBytesMax {
		s.svc.replica.Buffers().Put(s.input.buf)
	} else {
		s.loop.spareInputBuffers.Put(s.input.buf)
	}
	s.input.buf = nil
}

// reserveStage makes space for a request of at most size bytes, if that is more than a loop keeps.
func (l *loop) reserveStage(size int) {
	staged := l.stagedWrites.encodedRequests
	if need := len(staged) + size; need > max(cap(staged), arenaKeepMax) {
		next := append(l.svc.replica.Buffers().Take(max(need, 2*len(staged))), staged...)
		l.emptyStage()
		l.stagedWrites.encodedRequests = next
	}
}

// emptyStage discards the staged requests.
func (l *loop) emptyStage() {
	st := &l.stagedWrites
	if st.encodedRequests = st.encodedRequests[:0]; cap(st.encodedRequests) > arenaKeepMax {
		l.svc.replica.Buffers().Put(st.encodedRequests)
		st.encodedRequests = nil
	}
}
