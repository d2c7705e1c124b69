package archive

import (
	"encoding/json"
	"fmt"
	"time"
)

// Policy is what members tell each other about their Settings. The directives belong to each node,
// and any voter may be the next leader. The URL is not part of it: two URLs may name one location,
// so each follower looks there instead.
type Policy struct {
	IsKnown    bool          `json:"-"` // false for a release before 0.5.0
	IsEnabled  bool          `json:"enabled"`
	Retention  time.Duration `json:"retention"`
	Recipients string        `json:"recipients,omitzero"` // see recipientsDigest
}

// Policy returns the encoded Policy of the settings.
func (s *Settings) Policy() string {
	text, _ := json.Marshal(Policy{IsEnabled: s.URL != "", Retention: s.Retention, Recipients: recipientsDigest(s.Recipients)})
	return string(text)
}

// ParsePolicy returns the zero Policy for a text that is not from Settings.Policy.
func ParsePolicy(text string) (p Policy) {
	if json.Unmarshal([]byte(text), &p) != nil || p.Retention < 0 {
		return Policy{}
	}
	p.IsKnown = true
	return p
}

// Respect lengthens the retention to that of another member. So one member with a wrong value
// deletes nothing when it becomes the leader. It also notes whether that member encrypts.
func (s *Settings) Respect(p Policy) {
	s.otherVoterEncrypts = s.otherVoterEncrypts || p.IsEnabled && p.Recipients != ""
	if p.IsEnabled && s.Retention != 0 && (p.Retention == 0 || p.Retention > s.Retention) {
		s.Retention = p.Retention
	}
}

// FailoverProblem says why the backup would not continue if a member became the leader, or returns
// "".
func (s *Settings) FailoverProblem(member string, p Policy) string {
	switch {
	case p.IsKnown && !p.IsEnabled:
		return fmt.Sprintf("%s has no backup-url, so the backup would stop after a failover", member)
	case p.Recipients != recipientsDigest(s.Recipients):
		return fmt.Sprintf("%s has other backup-recipients, so a failover would change who can read the backup", member)
	}
	return ""
}
