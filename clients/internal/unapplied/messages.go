// Package unapplied knows the channels to which the unapplied entries of a follower's log publish.
package unapplied

import (
	"slices"
	"sync"
)

// Limits of the list, with which each read of a subscriber is compared. A message beyond them
// counts as going to any channel.
const (
	channelsMax     = 128
	channelBytesMax = 512
)

// Messages has the last entry for each channel. The zero value is empty. Any goroutine may use it.
type Messages struct {
	mu              sync.Mutex // innermost
	anyChannelIndex uint64
	channels        []channel // oldest first
}

type channel struct {
	name  string
	index uint64
}

// AddAny records that an entry may publish to any channel.
func (m *Messages) AddAny(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.anyChannelIndex = max(m.anyChannelIndex, index)
}

// Add records that an entry may publish to a channel.
func (m *Messages) Add(index uint64, name []byte) {
	if len(name) > channelBytesMax {
		m.AddAny(index)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if index <= m.anyChannelIndex {
		return
	}
	if i := slices.IndexFunc(m.channels, func(c channel) bool { return c.name == string(name) }); i >= 0 {
		c := channel{m.channels[i].name, max(m.channels[i].index, index)}
		m.channels = append(slices.Delete(m.channels, i, i+1), c)
		return
	}
	if len(m.channels) == channelsMax { // the oldest has usually been applied
		m.anyChannelIndex, m.channels = max(m.anyChannelIndex, m.channels[0].index), m.channels[1:]
	}
	m.channels = append(m.channels, channel{string(name), index})
}

// MayReach reports whether an entry after appliedIndex may publish to a channel that matches. It
// calls matches without its lock.
func (m *Messages) MayReach(appliedIndex uint64, matches func(channel string) bool) bool {
	names := make([]string, 0, 16)
	m.mu.Lock()
	reachesAny := m.anyChannelIndex > appliedIndex
	for _, c := range m.channels {
		if c.index > appliedIndex && !reachesAny {
			names = append(names, c.name)
		}
	}
	m.mu.Unlock()
	return reachesAny || slices.ContainsFunc(names, matches)
}
