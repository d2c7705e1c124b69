// Counter increments a counter five times a second, exactly once each time, while nodes fail.
//
//	go run . KEY HOST:PORT...
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// increment applies a request only if its number is higher than the last one of this client.
const increment = `
local client, request = ARGV[1], tonumber(ARGV[2])
if request > tonumber(redis.call('HGET', KEYS[2], client) or 0) then
  redis.call('INCR', KEYS[1])
  redis.call('HSET', KEYS[2], client, ARGV[2])
end
return redis.call('GET', KEYS[1])
`

// group sends commands to one node, and moves to the next node when that one fails.
type group struct {
	nodes   []*redis.Client
	current int
}

func newGroup(addresses []string) *group {
	g := &group{}
	for _, address := range addresses {
		g.nodes = append(g.nodes, redis.NewClient(&redis.Options{
			Addr:          address,
			ClientName:    "counter-go", // recorded in the history of each key
			DialTimeout:   2 * time.Second,
			DialerRetries: 1,
			ReadTimeout:   15 * time.Second, // longer than the server's write-timeout
			MaxRetries:    -1,               // group.retry decides what is sent again
		}))
	}
	return g
}

// retry sends a command until a node answers it. The command must be safe to repeat. If ctx ends
// first, the outcome of the command is unknown.
func (g *group) retry(ctx context.Context, command ...any) (string, error) {
	for {
		node := g.nodes[g.current]
		reply, err := node.Do(ctx, command...).Text()
		if err == nil || !retryable(err) {
			return reply, err
		}
		log.Printf("%s: %v", node.Options().Addr, err)
		g.current = (g.current + 1) % len(g.nodes)
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return "", fmt.Errorf("outcome unknown: %w", ctx.Err())
		}
	}
}

func retryable(err error) bool {
	var reply redis.Error
	if !errors.As(err, &reply) {
		return true // no reply: the write may have been applied
	}
	switch code, _, _ := strings.Cut(reply.Error(), " "); code {
	case "TIMEOUT", "APPLIED": // the write may have been applied, or was
		return true
	case "NOQUORUM", "BUSY", "LOADING": // the write was not applied
		return true
	}
	return false
}

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: counter KEY HOST:PORT...")
	}
	key, nodes, client := os.Args[1], newGroup(os.Args[2:]), rand.Text()
	for request := 1; ; request++ {
		value, err := nodes.retry(context.Background(), "EVAL", increment, 2, key, "{"+key+"}:clients", client, request)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("request %d: %s = %s\n", request, key, value)
		time.Sleep(200 * time.Millisecond)
	}
}
