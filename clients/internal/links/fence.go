package links

// Two links to one member have no common order. But a client that has seen a worker leave may push
// a job, and that push must not reach the member before the end of the worker's pop does. So one
// link can hold back its output until the member has read that of the other link.
//
// Each fence holds back only the output that follows it, so a series of fences starves nobody.

type fence struct {
	earlier *Link
	mark    int    // of that link
	output  []byte // up to the next fence
}

// Fence delays all further output for the member of a link, until that member has read the link's
// output so far. It does nothing if the link is this pool's own, or if this pool has none to that
// member.
func (p *Pool) Fence(earlier *Link) {
	l := p.linksByAddress[earlier.address]
	if l == nil || l == earlier {
		return
	}
	l.fences = append(l.fences, fence{earlier: earlier, mark: earlier.Mark()})
	earlier.fencedLink = l
	earlier.liftFences() // it may be closed already
}

// liftFences is called when a link has received input, or was closed.
func (l *Link) liftFences() {
	later := l.fencedLink
	for later != nil && len(later.fences) > 0 {
		f := later.fences[0]
		if !f.earlier.HasPassed(f.mark) {
			return
		}
		later.fences[0], later.fences = fence{}, later.fences[1:]
		later.send(f.output)
	}
}

func (l *Link) sendAfterFences(b []byte) {
	if len(l.fences) == 0 {
		l.send(b)
		return
	}
	last := &l.fences[len(l.fences)-1]
	last.output = append(last.output, b...)
}
