package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// ReplicationLink is the state of a group's link to its replication source.
type ReplicationLink struct {
	Source string        // host:port; "" if the group has no source
	State  string        // connect, sync or connected, as in ROLE; "" if unknown
	Lag    time.Duration // negative if unknown
}

// ParseLink reads a ReplicationLink from the fields of INFO replication. The leader's are the most
// accurate.
func ParseLink(info map[string]string) ReplicationLink {
	if info["slave_read_only"] != "1" {
		return ReplicationLink{}
	}
	l := ReplicationLink{Source: info["master_host"] + ":" + info["master_port"], State: "connect", Lag: parseLag(info["master_lag_msec"])}
	if info["master_link_status"] == "up" {
		l.State = "connected"
	} else if info["master_sync_keys"] != "" {
		l.State = "sync"
	}
	return l
}

func parseLag(ms string) time.Duration {
	if ms == "" {
		return -1
	}
	return time.Duration(client.Number(ms)) * time.Millisecond
}

// String describes the link, as in "10.0.0.9:6379, connected, lag 1.2s".
func (l ReplicationLink) String() string {
	text := l.Source
	if state := map[string]string{"connect": "down", "sync": "copying all data", "connected": "connected"}[l.State]; state != "" {
		text += ", " + state
	}
	if l.Lag >= 0 {
		text += ", lag " + l.Lag.Round(100*time.Millisecond).String()
	}
	return text
}

// Shard is a row of RAFT SHARD LIST.
type Shard struct {
	ID, State, Leader, Slots string
	Keys, Bytes              int64 // -1 if the shard does not answer
	Link                     ReplicationLink
	Alarms                   []Alarm
	Addresses                []string // of its members
	Voters, VotersUp         int      // 0 if the shard does not answer
	// WholeExcept is set in the first shard if databases stay whole there. It lists the others.
	WholeExcept string

	wantedSlots, copyingSlots, moveProgress, lostSlots, lastError string
}

// ParseShards parses a reply of RAFT SHARD LIST.
func ParseShards(r client.Reply) (list []Shard) {
	for _, row := range r.List {
		f := row.Pairs()
		s := Shard{
			ID: f["shard"], State: f["state"], Leader: f["leader"], Slots: f["slots"],
			Keys: client.Number(f["keys"]), Bytes: client.Number(f["bytes"]), Link: ReplicationLink{
				f["follows"], f["link"], parseLag(f["lag-ms"]),
			},
			wantedSlots: f["wanted"], copyingSlots: f["copying"], moveProgress: f["progress"], lostSlots: f["lost"], lastError: f["fault"],
		}
		s.Addresses = strings.Fields(f["members"])
		s.Voters, s.VotersUp = int(client.Number(f["voters"])), int(client.Number(f["voters-up"]))
		if len(list) == 0 {
			s.WholeExcept = f["databases"]
		}
		for i := 0; i+1 < len(row.List); i += 2 {
			if row.List[i].Text == "alarms" {
				s.Alarms = ParseAlarms(row.List[i+1])
			}
		}
		list = append(list, s)
	}
	return list
}

// Problem returns why the shard does not serve all of its slots, or "".
func (s *Shard) Problem() string {
	switch {
	case s.State == "silent":
		return "no member of this shard answers"
	case s.State == "restored":
		return "this shard was restored or replaced: see RAFT SHARD REJOIN"
	case s.Leader == "":
		return "this shard has no leader"
	case s.lostSlots != "":
		return "the keys of slots " + s.lostSlots + " are lost"
	}
	return ""
}

// SpareVoters returns how many more voters of the shard may fail. It is negative without a quorum.
func (s *Shard) SpareVoters() int {
	spare := s.VotersUp - (s.Voters/2 + 1)
	for _, a := range s.Alarms {
		if a.Name == Stalled {
			spare--
		}
	}
	return spare
}

// Notes describes the moves, the replication link and the last error of the shard.
func (s *Shard) Notes() (list []string) {
	note := func(format, value string) {
		if value != "" {
			list = append(list, fmt.Sprintf(format, value))
		}
	}
	note("%s have arrived", s.moveProgress)
	note("waiting for slots %s", s.wantedSlots)
	note("copying slots %s", s.copyingSlots)
	note("lost slots %s", s.lostSlots)
	if s.Link.Source != "" {
		note("replica of %s", s.Link.String())
	}
	note("error: %s", s.lastError)
	return list
}
