package settings

import "maps"

// A restart that the program orders itself changes no directive. The survivor of a loss is the only
// voter for a moment, so its lines would otherwise count as those of all voters.

// PostponeEdits takes the lines of the last startup for this one's, so that an edit still counts as
// one when an operator restarts the node.
func (s *Settings) PostponeEdits() {
	if s.history.last != nil && !s.history.isJoining() {
		s.history.now = maps.Clone(s.history.last)
	}
}

// LoadUnchanged is Load without proposing any directive.
func (s *Settings) LoadUnchanged() error {
	logged, err := s.awaitLogged()
	if err != nil {
		return err
	}
	if updates := s.memoryUpdates(logged); len(updates) > 0 {
		s.o.Submit(ConfigRequest(updates), nil)
	}
	s.o.Conf.SetAvailableMemory(s.percentageBase(logged))
	return s.adopt(logged)
}
