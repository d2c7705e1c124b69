package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// commandServer is one of the two servers of the table "commands".
type commandServer struct {
	*client
	process    group
	scriptHash string // of a script that runs its arguments as a command
	nextNew    int
	hasFixture map[string]bool
}

func (b *bench) startCommandServer(command string) *commandServer {
	node := b.startNode(command)
	s := &commandServer{client: b.dial(node.Addr()), process: group{node.Srv}, nextNew: 1e7, hasFixture: map[string]bool{}}
	s.scriptHash = s.do("SCRIPT", "LOAD", "return redis.call(unpack(ARGV))").Text
	s.do("FUNCTION", "LOAD",
		"#!lua name=bench\nredis.register_function{function_name='one', callback=function() return 1 end, flags={'no-writes'}}")
	s.do("SET", "written", "0")
	return s
}

func (s *commandServer) lacks(name string) bool { return s.do("COMMAND", "INFO", name).Elems[0].Nil }

func (s *commandServer) send(commands [][]string) {
	for some := range slices.Chunk(commands, 1000) {
		for _, args := range some {
			s.queue(args...)
		}
		s.flush()
	}
}

// sendFor sends a command for the elements from 1 to at least count.
func (s *commandServer) sendFor(text string, count int) {
	e := expansion{callSize: callSize{count, min(count, 1000)}}
	s.send(e.commands(text, (count+e.arguments-1)/e.arguments))
}

func (s *commandServer) addFixtures(fixtures map[string]callLine, cases []commandCase) {
	for _, c := range cases {
		for _, name := range c.fixtures() {
			if key := fmt.Sprint(name, ":", c.elements); !s.hasFixture[key] {
				s.hasFixture[key] = true
				s.sendFor(fixtures[name].call, c.elements)
				s.send(expansion{callSize: callSize{c.elements, 1}}.commands(fixtures[name].after, 1))
			}
		}
	}
}

// fillCache adds that many keys, lets as many expire, deletes twice as many, and makes the size of
// the rest the limit. Only keys with a deadline may be evicted, so the fixtures stay.
func (s *commandServer) fillCache(keys int) {
	const fillerBytes = 32 * mb // more than any paragraph adds
	s.do("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	s.sendFor("SET expired:# v PX 1", keys)
	await("expiry", func() bool { return s.info("expired_keys") >= int64(keys/2) })
	s.sendFor("SET filler:# "+strings.Repeat("x", min(fillerBytes/keys, 64<<10))+" EX 9000", keys)
	s.sendFor("MSET [ deleted:# v ] ; DEL [ deleted:# ]", 2*keys)
	s.do("CONFIG", "SET", "maxmemory", fmt.Sprint(s.info("used_memory")-s.info("mem_not_counted_for_evict")))
}

// cpuOf returns the CPU time of one pipeline of that many calls.
func (s *commandServer) cpuOf(c commandCase, depth int) time.Duration {
	e := expansion{callSize: c.callSize, firstNew: s.nextNew}
	s.nextNew += depth * c.arguments
	if strings.Contains(c.call, "<dump>") {
		e.dump = s.do("DUMP", fmt.Sprint(c.fixtures()[0], ":", c.elements)).Text
	}
	s.send(e.commands(c.before, depth))
	for _, args := range e.commands(c.call, depth) {
		s.queueIn(c.context, args)
	}
	before := s.settledCPU()
	replies := s.flush()
	took := s.settledCPU() - before
	for _, reply := range replies {
		if c.context == inMulti && len(reply.Elems) > 0 {
			reply = reply.Elems[0]
		}
		if check(reply.Err()); reply.Nil {
			check(errors.New("the call found nothing to work on"))
		}
	}
	s.send(e.commands(c.after, depth))
	return took
}

func (s *commandServer) queueIn(context string, args []string) {
	switch context {
	case alone:
		s.queue(args...)
	case afterWrite:
		s.queue("INCR", "written")
		s.queue(args...)
	case inMulti:
		s.queue("MULTI")
		s.queue(args...)
		s.queue("EXEC")
	case inScript:
		s.queue(append([]string{"EVALSHA", s.scriptHash, "0"}, args...)...)
	}
}

// settledCPU returns the CPU time so far. Linux adds the time of a running thread only at a timer
// tick, so it first gives the thread that has replied a moment to go to sleep.
func (s *commandServer) settledCPU() time.Duration {
	for began := time.Now(); time.Since(began) < 50*time.Microsecond; { // time.Sleep takes a millisecond
	}
	return s.process.cpu()
}
