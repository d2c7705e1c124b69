package clients

import (
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/grouplog"
	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/resp"
)

// A connection that sees one server reads the logs of all nodes: see package grouplog. So its
// CONFIG SET also changes what all nodes record.

const logDirectivesVerb = "LOG-DIRECTIVES"

// AskNodes implements grouplog.Session.
func (s diagnosingSession) AskNodes(request []string, then func([]string) resp.Value) resp.Value {
	g := s.svc.groupScope
	if !seesOneServer(s.Session) {
		return then(nil)
	}
	var replies []string
	return continueAfter(s.Session, func() { replies = g.peers.Call(g.allNodes(), peers.CallTimeMax, request...) },
		func() resp.Value { return then(append([]string{}, replies...)) })
}

// answerLog takes the arguments after grouplog.Verb.
func answerLog(svc *Service, args [][]byte) resp.Value {
	if denials := svc.denials(); len(args) == 2 && string(args[0]) == denials.Name {
		return denials.Answer(string(args[1]))
	}
	if len(args) == 2 && svc.diagnosis.Log(args[0]).Entries != nil {
		return svc.diagnosis.Log(args[0]).Answer(string(args[1]))
	}
	return argv.ErrSyntax
}

func (svc *Service) denials() grouplog.Log[diagnostics.ACLLogEntry] {
	return grouplog.Log[diagnostics.ACLLogEntry]{Name: "ACL", Entries: &svc.aclLog, Max: int(svc.conf.Int("acllog-max-len")),
		Identify:  func(e *diagnostics.ACLLogEntry) (*int64, time.Time) { return &e.ID, e.FirstAt },
		Compare:   func(a, b diagnostics.ACLLogEntry) int { return a.LastAt.Compare(b.LastAt) },
		Numbering: &svc.groupScope.denialIDs, Merge: (*diagnostics.ACLLogEntry).Absorb}
}

// logDirectives returns those among some names and values that configure the logs.
func logDirectives(args [][]byte) (pairs [][2]string) {
	for i := 0; i+1 < len(args); i += 2 {
		name := strings.ToLower(string(args[i]))
		if log, _, _ := strings.Cut(name, "-"); log == "slowlog" || log == "commandlog" || log == "acllog" {
			pairs = append(pairs, [2]string{name, string(args[i+1])})
		}
	}
	return pairs
}

// withLogDirectives wraps the handler of CONFIG SET.
func (g *groupScope) withLogDirectives(configSet run) run {
	return func(s *Session, args [][]byte) resp.Value {
		request := []string{logDirectivesVerb}
		for _, pair := range logDirectives(args[2:]) {
			request = append(request, pair[:]...)
		}
		v := configSet(s, args)
		if len(request) == 1 || v.IsError() || !seesOneServer(s) {
			return v
		}
		send := func() { g.peers.Call(g.allNodes(), peers.CallTimeMax, request...) }
		if v.IsNone() { // the values are valid, and others go through the log
			go send()
			return v
		}
		return continueAfter(s, send, func() resp.Value { return v })
	}
}

func setLogDirectives(svc *Service, args [][]byte) resp.Value {
	if err := svc.conf.Change(logDirectives(args)); err != nil {
		return argv.ErrSyntax
	}
	return resp.OK()
}
