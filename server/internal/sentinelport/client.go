package sentinelport

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// This file has the subcommands of CLIENT.

// tracking is the setting of CLIENT TRACKING. This port has no keys, so it never invalidates one.
type tracking struct {
	flags    []string // nil if it is off
	redirect int64
	prefixes []string
}

func (s *session) setName(args []string) resp.Value {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.name = args[0]
	return resp.OK()
}

func (s *session) getName([]string) resp.Value {
	if s.name == "" {
		return resp.Null()
	}
	return resp.BulkString(s.name)
}

// describe returns the session's line of CLIENT LIST, and its type.
func (s *session) describe() (line, kind string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	flags, kind := "N", "normal"
	if s.subscriptionCount() > 0 {
		flags, kind = "P", "pubsub"
	}
	name := strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, s.name[:min(len(s.name), listedNameBytesMax)])
	return fmt.Sprintf("id=%d addr=%s laddr=%s name=%s age=%d idle=%d flags=%s db=0 sub=%d psub=%d ssub=0 multi=-1 omem=%d cmd=%s "+
		"user=%s resp=%d\n", s.id, s.conn.RemoteAddr(), s.conn.LocalAddr(), name, time.Since(s.connectedAt)/time.Second,
		time.Since(s.usedAt)/time.Second, flags, len(s.channels), len(s.patterns), len(s.unsent), cmp.Or(s.lastCommand, "NULL"),
		s.user, s.proto), kind
}

func (s *session) clientInfo([]string) resp.Value {
	line, _ := s.describe()
	return resp.Verbatim(line)
}

func (s *session) clientList(args []string) resp.Value {
	byType, byID := len(args) == 2 && strings.EqualFold(args[0], "type"), len(args) > 1 && strings.EqualFold(args[0], "id")
	if len(args) > 0 && !byType && !byID {
		return errSyntax
	}
	var all []*session
	s.svc.forEachSession(func(other *session) { all = append(all, other) })
	slices.SortFunc(all, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
	var text strings.Builder
	for _, other := range all {
		line, kind := other.describe()
		if len(args) == 0 || byType && strings.EqualFold(args[1], kind) || byID && slices.Contains(args, fmt.Sprint(other.id)) {
			text.WriteString(line)
		}
	}
	return resp.Verbatim(text.String())
}

// onOrOff checks a switch that makes no difference on this port.
func onOrOff(_ *session, args []string) resp.Value {
	if !strings.EqualFold(args[0], "on") && !strings.EqualFold(args[0], "off") {
		return errSyntax
	}
	return resp.OK()
}

func (s *session) setTracking(args []string) resp.Value {
	t := tracking{flags: []string{"on"}}
	for i := 1; i < len(args); i++ {
		switch option := strings.ToLower(args[i]); {
		case slices.Contains([]string{"bcast", "optin", "optout", "noloop"}, option):
			t.flags = append(t.flags, option)
		case option == "prefix" && i+1 < len(args):
			i++
			t.prefixes = append(t.prefixes, args[i])
		case option == "redirect" && i+1 < len(args):
			i++
			var err error
			if t.redirect, err = strconv.ParseInt(args[i], 10, 64); err != nil {
				return errNotInteger
			}
		default:
			return errSyntax
		}
	}
	switch strings.ToLower(args[0]) {
	case "on":
		s.tracking = t
	case "off":
		s.tracking = tracking{}
	default:
		return errSyntax
	}
	return resp.OK()
}

func (s *session) getRedirect([]string) resp.Value {
	if s.tracking.flags == nil {
		return resp.Int(-1)
	}
	return resp.Int(s.tracking.redirect)
}

func (s *session) trackingInfo([]string) resp.Value {
	flags, text := s.tracking.flags, resp.BulkString
	if flags == nil {
		flags = []string{"off"}
	}
	return resp.Map(text("flags"), resp.Set(bulks(flags...)...), text("redirect"), s.getRedirect(nil),
		text("prefixes"), resp.Array(bulks(s.tracking.prefixes...)...))
}

func (s *session) caching(args []string) resp.Value {
	switch mode, ok := map[string]string{"yes": "optin", "no": "optout"}[strings.ToLower(args[0])]; {
	case s.tracking.flags == nil:
		return resp.Error("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case !ok:
		return errSyntax
	case !slices.Contains(s.tracking.flags, mode):
		return resp.Error(fmt.Sprintf("ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.",
			strings.ToUpper(args[0]), strings.ToUpper(mode)))
	}
	return resp.OK()
}
