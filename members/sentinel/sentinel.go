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

// helloMessage is one such message.
type helloMessage struct {
	ip, port, runID           string
	masterName, masterAddress string // the master's address
	epoch                     uint64 // the newer of the two epochs
	receivedAtNanos           int64  // monotonic nanoseconds
}

func parse(payload string) (h helloMessage, ok bool) {
	f := strings.Split(payload, ",")
	if len(f) != fields {
		return h, false
	}
	epoch, err := strconv.ParseUint(f[3], 10, 63)
	config, err2 := strconv.ParseUint(f[7], 10, 63)
	return helloMessage{ip: f[0], port: f[1], runID: f[2], masterName: f[4], masterAddress: net.JoinHostPort(f[5], f[6]),
			epoch: max(epoch, config)},
		err == nil && err2 == nil
}

// Sentinels remembers the last message of each Sentinel. The zero value is ready; any goroutine may
// use it.
type Sentinels struct {
	mu                  sync.Mutex
	lastHelloBySentinel map[string]helloMessage // by run id and name of the master
}

// Observe takes the messages of any channel, with the time of a monotonic clock in nanoseconds.
func (s *Sentinels) Observe(list []keyspace.PubSubMessage, now int64) {
	for i := range list {
		if string(list[i].Channel) != channel {
			continue
		}
		if h, ok := parse(string(list[i].Payload)); ok {
			s.mu.Lock()
			if s.lastHelloBySentinel == nil || len(s.lastHelloBySentinel) >= knownMax {
				s.lastHelloBySentinel = map[string]helloMessage{}
			}
			h.receivedAtNanos = now
			s.lastHelloBySentinel[h.runID+" "+h.masterName] = h
			s.mu.Unlock()
		}
	}
}

// Corrections returns the messages that redirect Sentinels from other members to the leader.
func (s *Sentinels) Corrections(leader string, isMember func(address string) bool, now int64) (list []keyspace.PubSubMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	byMaster := map[string][]helloMessage{}
	wrong := map[string]bool{}
	epochs := map[string]uint64{}
	for _, h := range s.lastHelloBySentinel {
		if now-h.receivedAtNanos > int64(helloAgeMax) {
			continue
		}
		byMaster[h.masterName] = append(byMaster[h.masterName], h)
		epochs[h.masterName] = max(epochs[h.masterName], h.epoch+1)
		wrong[h.masterName] = wrong[h.masterName] || h.masterAddress != leader && isMember(h.masterAddress)
	}
	ip, port, _ := net.SplitHostPort(leader)
	for name, hellos := range byMaster {
		if !wrong[name] {
			continue
		}
		if len(hellos) == 1 {
			hellos[0].runID = strings.Repeat("0", len(hellos[0].runID))
		}
		for _, h := range hellos {
			text := fmt.Sprintf("%s,%s,%s,%d,%s,%s,%s,%d", h.ip, h.port, h.runID, epochs[name], name, ip, port, epochs[name])
			list = append(list, keyspace.PubSubMessage{Channel: []byte(channel), Payload: []byte(text)})
		}
	}
	return list
}
