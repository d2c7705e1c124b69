package waitorder

import (
	"maps"
	"strconv"
	"sync"

	"github.com/redoubt-db/redoubt/clients/internal/peers"
)

// Verb begins the request of RAFT MEMBER-CALL that carries a report: WAITERS member report.
const Verb = "WAITERS"

// Sender sends reports to the other members. Each member has one call in flight, so its reports
// arrive in order, and a member that hangs delays no other. Any goroutine may use it.
type Sender struct {
	Peers     *peers.Client
	Self      func() uint64 // this member's ID
	NowNanos  func() int64
	OnFailure func(member uint64) // a call has failed; the report is not sent again

	mu     sync.Mutex
	unsent map[peers.Member]Report // has an entry while the member's goroutine runs
}

// Send passes a report on without waiting. The tickets must not change afterward.
func (s *Sender) Send(r Report) {
	if len(r) == 0 {
		return
	}
	others := s.Peers.Others()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unsent == nil {
		s.unsent = map[peers.Member]Report{}
	}
	for _, m := range others {
		if s.unsent[m] == nil {
			s.unsent[m] = Report{}
			go s.sendAll(m)
		}
		maps.Copy(s.unsent[m], r)
	}
}

func (s *Sender) sendAll(m peers.Member) {
	for r := s.take(m); len(r) > 0; r = s.take(m) {
		request := []string{Verb, strconv.FormatUint(s.Self(), 10), string(r.Append(nil, s.NowNanos()))}
		if len(s.Peers.Call([]peers.Member{m}, peers.CallTimeMax, request...)) == 0 {
			s.OnFailure(m.NodeID)
		}
	}
}

// take returns what is to be sent to a member. If that is nothing, its goroutine must exit.
func (s *Sender) take(m peers.Member) Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.unsent[m]
	if s.unsent[m] = (Report{}); len(r) == 0 {
		delete(s.unsent, m)
	}
	return r
}
