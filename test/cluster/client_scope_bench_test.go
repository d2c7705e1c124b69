package cluster

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// BenchmarkSubscribePerRequest has 30 clients that subscribe to a new channel for each request, as
// Celery does, while other channels come and go. CPU time and memory are sums over three members.
func BenchmarkSubscribePerRequest(b *testing.B) {
	for _, scope := range []string{"node", "group"} {
		r := MustForm(b, program, 3, "--client-scope", scope, "--read-consistency", "lease", "--durability", "replicated")
		var conns []*wire.Conn
		for i := range 30 {
			conns = append(conns, wire.MustDial(b, r.Nodes[i%3].Addr()))
		}
		other, serial := wire.MustDial(b, r.Nodes[1].Addr()), 0
		other.MustDo(b, "SUBSCRIBE", "permanent")
		for _, stage := range []struct{ name, command string }{{"few", ""}, {"100000", "SUBSCRIBE"}, {"few again", "UNSUBSCRIBE"}} {
			if stage.command != "" {
				pipelineChannels(b, []*wire.Conn{other}, stage.command, -100_000, 100_000)
			}
			b.Run(scope+"/"+stage.name, func(b *testing.B) {
				const cpu = `used_cpu_(?:sys|user):(\S+)`
				before := sumOfMatches(b, conns[:3], cpu, "INFO", "cpu")
				for b.Loop() {
					pipelineChannels(b, conns, "SUBSCRIBE", serial, 1)
					pipelineChannels(b, conns, "UNSUBSCRIBE", serial, 1)
					serial += len(conns)
				}
				b.ReportMetric((sumOfMatches(b, conns[:3], cpu, "INFO", "cpu")-before)*1e6/float64(b.N*len(conns)), "cpu-us/request")
				for _, c := range conns[:3] {
					c.MustDo(b, "MEMORY", "PURGE")
				}
				b.ReportMetric(sumOfMatches(b, conns[:3], `go: objects (\d+)`, "MEMORY", "MALLOC-STATS")/1e6, "heap-MB")
			})
		}
		r.Close()
	}
}

// pipelineChannels sends a command for count channels on each connection, and reads the replies.
func pipelineChannels(b *testing.B, conns []*wire.Conn, command string, first, count int) {
	for i, c := range conns {
		c.Deadline(time.Now().Add(startMax))
		for j := range count {
			c.Append(command, fmt.Sprintf("celery-task-meta-%036d", first+i*count+j))
		}
		if err := c.Flush(); err != nil {
			b.Fatal(err)
		}
	}
	for i := range len(conns) * count {
		if reply, err := conns[i/count].Read(); err != nil || reply.Err() != nil {
			b.Fatal(reply, err)
		}
	}
}

func sumOfMatches(b *testing.B, conns []*wire.Conn, pattern string, command ...string) (sum float64) {
	for _, c := range conns {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(c.MustDo(b, command...).Text, -1) {
			n, _ := strconv.ParseFloat(match[1], 64)
			sum += n
		}
	}
	return sum
}
