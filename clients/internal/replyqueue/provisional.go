package replyqueue

// Provisional is a reply that may still change. It is not sent before it is final, and neither is
// anything after it. Offsets count it with the length that it had when it was added.
type Provisional struct {
	Reply      []byte
	IsFinal    bool
	start, end int64
}

// AddProvisional adds a reply, which may be empty.
func (q *Queue) AddProvisional(p *Provisional) {
	for len(q.provisional) > 0 && q.provisional[0].IsFinal && len(q.provisional[0].Reply) == 0 { // nothing may ever be sent
		q.provisional = q.provisional[1:]
	}
	p.start = q.End()
	q.AddEncoded(p.Reply)
	p.end, q.provisional = q.End(), append(q.provisional, p)
}

// SendUpTo passes on the replies before an offset, and returns the number of writes and bytes.
func (q *Queue) SendUpTo(end int64, to Writer) (writes, bytes int64) {
	n := 0
	for n < len(q.provisional) && q.provisional[n].IsFinal && q.provisional[n].end <= end {
		n++
	}
	if n < len(q.provisional) {
		end = min(end, q.provisional[n].start)
	}
	if n > 0 {
		to = &replacingWriter{to, q.sentBytes, q.provisional[:n]}
		if q.provisional = q.provisional[n:]; len(q.provisional) == 0 {
			q.provisional = nil
		}
	}
	return q.send(end, to)
}

// replacingWriter puts final replies in the place of provisional ones, without further writes.
type replacingWriter struct {
	to     Writer
	offset int64
	final  []*Provisional
}

func (w *replacingWriter) Write(b []byte) (int, error) { return w.to.Write(w.replace(b)) }
func (w *replacingWriter) Give(piece []byte)           { w.to.Give(w.replace(piece)) }

func (w *replacingWriter) replace(b []byte) (out []byte) {
	start, copied := w.offset, int64(0)
	if w.offset += int64(len(b)); len(w.final) == 0 || w.final[0].start >= w.offset {
		return b
	}
	for ; len(w.final) > 0 && w.final[0].start < w.offset; w.final = w.final[1:] {
		p := w.final[0]
		if p.start >= start {
			out = append(append(out, b[copied:p.start-start]...), p.Reply...)
		}
		if copied = p.end - start; p.end > w.offset {
			return out
		}
	}
	return append(out, b[copied:]...)
}
