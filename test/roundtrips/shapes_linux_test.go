package roundtrips

import (
	"fmt"
	"strings"
)

// shape is what a client sends. It waits for all replies at each " | ", and "; " separates the
// commands of a pipeline. @0 to @7 are keys of different slots in one shard.
type shape struct {
	name, requests string
	isNew          bool   // it connects first
	others         string // at each step, another client connects to the node and sends this
	blocked        string // another client of the node waits in this command, and its reply is awaited too
	hasSubscriber  bool   // at another node
}

const (
	counts = "EVAL return(redis.call('INCR',KEYS[1])) 1 "
	reads  = "EVAL return(redis.call('GET',KEYS[1])) 1 "
	unlock = "EVAL redis.call('PUBLISH','news',1);return(redis.call('DEL',KEYS[1])) 1 "
)

// Those with a subscriber come last, since a shard expects more of them for a while.
var shapes = []shape{
	{name: "GET", requests: "GET @0"},
	{name: "SET", requests: "SET @0 1"},
	{name: "miss, then store", requests: "GET @0:none | SET @0 1"},
	{name: "8 x GET", requests: pipeline("GET @")},
	{name: "8 x SET", requests: pipeline("SET @ 1")},
	{name: "8 x SET, GET", requests: pipeline("SET @ 1; GET @")},
	{name: "script that reads", requests: reads + "@0"},
	{name: "script that writes", requests: counts + "@0"},
	{name: "8 x script", requests: pipeline(counts + "@")},
	{name: "8 x SET, script", requests: pipeline("SET @ 1; " + counts + "@")},
	{name: "transaction", requests: "MULTI; INCR @0; GET @0; EXEC"},
	{name: "8 x transaction", requests: pipeline("MULTI; INCR @; GET @; EXEC")},
	{name: "WATCH, then transaction", requests: "WATCH @0; GET @0 | MULTI; INCR @0; EXEC"},
	{name: "SET, WAIT 0", requests: "SET @0 1; WAIT 0 0"},
	{name: "push, then BLPOP", requests: "RPUSH @0:jobs j | BLPOP @0:jobs 0"},
	{name: "push to a blocked worker", requests: "RPUSH @0:jobs j", blocked: "BLPOP @0:jobs 0"},
	{name: "new connection: GET", requests: "GET @0", isNew: true},
	{name: "new connection: SET", requests: "SET @0 1", isNew: true},
	{name: "new connection: AUTH, then SET", requests: "AUTH app secret | SET @0 1", isNew: true},
	{name: "GET among new connections", requests: "GET @0", others: "SET @1 1"},
	{name: "3 SETs among new connections", requests: "SET @0 1 | SET @0 2 | SET @0 3", others: "SET @1 1"},
	{name: "PUBLISH", requests: "PUBLISH news 1"},
	{name: "unlock script", requests: "SET @0 1; " + unlock + "@0"},
	{name: "8 x SET, PUBLISH", requests: pipeline("SET @ 1; PUBLISH news 1")},
	{name: "subscriber: PUBLISH", requests: "PUBLISH news 1", hasSubscriber: true},
	{name: "subscriber: 8 x SET, PUBLISH", requests: pipeline("SET @ 1; PUBLISH news 1"), hasSubscriber: true},
	{name: "subscriber: 8 x transaction", requests: pipeline("MULTI; SET @ 1; PUBLISH news 1; EXEC"), hasSubscriber: true},
	{name: "SUBSCRIBE, then UNSUBSCRIBE", requests: "SUBSCRIBE lock | UNSUBSCRIBE lock", hasSubscriber: true},
}

// pipeline repeats commands for each of the keys.
func pipeline(commands string) string {
	var all []string
	for i := range keyCount {
		all = append(all, strings.ReplaceAll(commands, "@", fmt.Sprint("@", i)))
	}
	return strings.Join(all, "; ")
}
