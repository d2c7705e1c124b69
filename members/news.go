package members

import "time"

// Heard is the last answer of a member.
type Heard struct {
	Hello
	Age time.Duration // since it came
	trips
	at int64 // monotonic nanoseconds
}

// Last returns the last answer of a member, however old. It is false if there was none.
func (g *Group) Last(node uint64) (Heard, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h, ok := g.heard[node]
	h.Age = time.Duration(g.Clock.Mono() - h.at)
	return h, ok
}

// News returns the last answer of a member. It is false if there was none within Fresh.
func (g *Group) News(node uint64) (Heard, bool) {
	h, ok := g.Last(node)
	return h, ok && h.Age < Fresh
}

// Silence is how long a member has not answered. If it never has, that is how long this node has asked.
func (g *Group) Silence(node uint64) time.Duration {
	h, _ := g.Last(node)
	return time.Duration(g.Clock.Mono() - max(h.at, g.began))
}

// Furthest returns the index of the last log entry that this node knows any member to have.
func (g *Group) Furthest() uint64 {
	last := g.replica.Info().LogLast
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, h := range g.heard {
		last = max(last, h.Applied)
	}
	return last
}

// Staleness returns how old the data may be that a READONLY client reads here: the time since this node last had all that the leader had.
func (g *Group) Staleness() time.Duration {
	if g.Leads() {
		return 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.catchUp.at > 0 && g.replica.Applied() >= g.catchUp.applied {
		g.fresh, g.catchUp.at = g.catchUp.at, 0
	}
	return time.Duration(g.Clock.Mono() - g.fresh)
}
