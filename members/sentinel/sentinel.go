// Package sentinel points Redis Sentinels to the leader of the group.
//
// Sentinels keep the address of a master for clients. They agree on it through messages on a
// channel of the servers that they monitor:
//
//	ip,port,run id,epoch,name of the master,ip of the master,port of the master,epoch of its configuration
//
// and adopt the address in a message with a newer epoch. They know nothing about Raft's leader
// changes: by themselves they notice one after half a minute, and then promote some other member.
// So when a Sentinel names a member that is not the leader, the nodes publish the leader's address
// on that channel, in the name of another Sentinel.
//
// A Sentinel ignores messages with its own run id. If there is only one, the correction comes from
// a fictitious Sentinel at the same address.
package sentinel

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
)

const (
	channel     = "__sentinel__:hello"
	fields      = 8
	knownMax    = 64              // run ids that are remembered
	helloAgeMax = 9 * time.Second // three times members.StatusAgeMax
)

// hello is one such message.
type hello struct {
	ip, port, run string
	name, master  string // the master's address
	epoch         uint64 // the newer of the two epochs
	at            int64  // monotonic nanoseconds
}

func parse(payload string) (h hello, ok bool) {
	f := strings.Split(payload, ",")
	if len(f) != fields {
		return h, false
	}
	epoch, err := strconv.ParseUint(f[3], 10, 63)
	config, err2 := strconv.ParseUint(f[7], 10, 63)
	return hello{ip: f[0], port: f[1], run: f[2], name: f[4], master: net.JoinHostPort(f[5], f[6]), epoch: max(epoch, config)},
		err == nil && err2 == nil
}

// Sentinels remembers the last message of each Sentinel. The zero value is ready; any goroutine may
// use it.
type Sentinels struct {
	mu    sync.Mutex
	known map[string]hello // by run id and name of the master
}

// Observe takes the messages of any channel, with the time of a monotonic clock in nanoseconds.
func (s *Sentinels) Observe(list []keyspace.Message, now int64) {
	for i := range list {
		if string(list[i].Channel) != channel {
			continue
		}
		if h, ok := parse(string(list[i].Payload)); ok {
			s.mu.Lock()
			if s.known == nil || len(s.known) >= knownMax {
				s.known = map[string]hello{}
			}
			h.at = now
			s.known[h.run+" "+h.name] = h
			s.mu.Unlock()
		}
	}
}

// Corrections returns the messages that redirect Sentinels from other members to the leader.
func (s *Sentinels) Corrections(leader string, isMember func(address string) bool, now int64) (list []keyspace.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	byMaster, wrong, epochs := map[string][]hello{}, map[string]bool{}, map[string]uint64{}
	for _, h := range s.known {
		if now-h.at > int64(helloAgeMax) {
			continue
		}
		byMaster[h.name] = append(byMaster[h.name], h)
		epochs[h.name] = max(epochs[h.name], h.epoch+1)
		wrong[h.name] = wrong[h.name] || h.master != leader && isMember(h.master)
	}
	ip, port, _ := net.SplitHostPort(leader)
	for name, hellos := range byMaster {
		if !wrong[name] {
			continue
		}
		if len(hellos) == 1 {
			hellos[0].run = strings.Repeat("0", len(hellos[0].run))
		}
		for _, h := range hellos {
			text := fmt.Sprintf("%s,%s,%s,%d,%s,%s,%s,%d", h.ip, h.port, h.run, epochs[name], name, ip, port, epochs[name])
			list = append(list, keyspace.Message{Channel: []byte(channel), Payload: []byte(text)})
		}
	}
	return list
}
