package main

import (
	"fmt"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	fields     = 10 // per hash, in the shape with many hashes
	fieldBytes = 16 // length of a field's value, and of a list item
)

// shape is a kind of data of which millions are loaded: keys with a value, or elements of one
// collection.
type shape struct {
	name        string
	description string
	// returns the i-th command of the load; if nil, load.Fill writes the keys
	command func(dst []string, i int) []string
	count   []string // command that returns the number of keys or elements
	goal    float64  // target, as a multiple of Redis' memory; 0 means none
}

// shapes are all kinds. Members are names of 16 bytes, so that only the structure around them
// differs.
var shapes = []shape{
	{name: "keys", description: "keys of 16 bytes"},
	{name: "hashes", description: "hashes of 10 fields of 7 bytes with values of 16",
		command: func(dst []string, i int) []string {
			dst = append(dst, "HSET", load.Name(i))
			for f := range fields {
				dst = append(dst, "field:"+strconv.Itoa(f), load.Value(uint64(i*fields+f), fieldBytes))
			}
			return dst
		},
		count: []string{"DBSIZE"}, goal: elementsGoal},
	{name: "hash", description: "fields of one hash, 16 bytes with values of 16",
		command: func(dst []string, i int) []string {
			return append(dst, "HSET", "big", load.Name(i), load.Value(uint64(i), fieldBytes))
		},
		count: []string{"HLEN", "big"}, goal: elementsGoal},
	{name: "zset", description: "members of one sorted set, 16 bytes each",
		command: func(dst []string, i int) []string {
			return append(dst, "ZADD", "big", strconv.Itoa(i*7919%1_000_003), load.Name(i))
		},
		count: []string{"ZCARD", "big"}, goal: elementsGoal},
	{name: "list", description: "items of one list, 16 bytes each",
		command: func(dst []string, i int) []string {
			return append(dst, "RPUSH", "big", load.Value(uint64(i), fieldBytes))
		},
		count: []string{"LLEN", "big"}, goal: elementsGoal},
	{name: "ints", description: "integers of one set",
		command: func(dst []string, i int) []string { return append(dst, "SADD", "big", strconv.Itoa(i*31)) },
		count:   []string{"SCARD", "big"}, goal: elementsGoal},
	{name: "stream", description: "entries of one stream, three small fields each",
		command: func(dst []string, i int) []string {
			n := strconv.Itoa(i)
			return append(dst, "XADD", "big", "*", "user", n, "page", "p"+n, "ms", strconv.Itoa(i%1000))
		},
		count: []string{"XLEN", "big"}, goal: streamGoal},
	{name: "set", description: "members of one set, 16 bytes each",
		command: func(dst []string, i int) []string { return append(dst, "SADD", "big", load.Name(i)) },
		count:   []string{"SCARD", "big"}},
}

func shapeNames() (names []string) {
	for _, s := range shapes {
		names = append(names, s.name)
	}
	return names
}

func shapeOf(name string) (shape, error) {
	for _, s := range shapes {
		if s.name == name {
			return s, nil
		}
	}
	return shape{}, fmt.Errorf("no shape is called %q; there are %q", name, shapeNames())
}

// describe describes what is loaded.
func (s shape) describe(o options) string {
	if s.command == nil {
		return fmt.Sprintf("%s, values of %d bytes, ttl %s", s.description, o.valueBytes, o.ttl)
	}
	return s.description
}

func (s shape) load(o options, addr string) (time.Duration, error) {
	to := load.Options{Addr: addr, Keys: o.keys, ValueBytes: o.valueBytes, TTL: o.ttl, Connections: 8, Pipeline: o.pipeline}
	if s.command == nil {
		return load.Fill(to)
	}
	return load.Each(to, o.keys, s.command)
}

// check compares the data of a restarted server with the load.
func (s shape) check(o options, c *wire.Conn) error {
	count := s.count
	if s.command == nil {
		count = []string{"DBSIZE"}
		want := load.Value(uint64(o.keys-1)<<20, o.valueBytes)
		if v, err := c.Do("GET", load.Name(o.keys-1)); err != nil || v.Text != want {
			return fmt.Errorf("GET %s = %s, %v, want %q", load.Name(o.keys-1), v, err, want)
		}
	}
	if n, err := c.Do(count...); err != nil || n.Int != int64(o.keys) {
		return fmt.Errorf("%s = %s, %v, want %d", count[0], n, err, o.keys)
	}
	return nil
}
