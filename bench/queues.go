package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// queues runs the programs in the folder queues. One process adds jobs one after the other, and
// then another works them off, ten at a time. In a group, each uses another follower.
func (b *bench) queues() {
	const rounds = 3
	jobs, modules := b.scaled(5000), b.dir
	for _, name := range []string{"package.json", "package-lock.json"} {
		check(os.WriteFile(filepath.Join(modules, name), must(os.ReadFile("test/outside/npm/"+name)), 0o600))
	}
	runProgram(modules, "npm", "ci", "--prefix", modules, "--ignore-scripts")
	b.header("Library", "Server", "Jobs added per second", "Jobs done per second", "CPU per job")
	for _, library := range [][]string{{"BullMQ", "node", "bench/queues/bullmq.js"}, {"Sidekiq", "ruby", "bench/queues/sidekiq.rb"}} {
		type contender struct {
			name         string
			servers      group
			add, do, cpu []time.Duration
		}
		all := []*contender{{name: "three members", servers: b.start(b.cacheCommand(), 3)},
			{name: "one node", servers: b.start(b.cacheCommand(), 1)}, {name: filepath.Base(b.peer), servers: b.start(b.peerCommand(), 1)}}
		for range rounds {
			for _, c := range all {
				run := func(role string, member int) time.Duration {
					port := strconv.Itoa(c.servers[member%len(c.servers)].Port)
					return timed(func() { runProgram(modules, library[1], library[2], role, port, strconv.Itoa(jobs)) })
				}
				c.cpu = append(c.cpu, c.servers.cpuFor(func() {
					c.add, c.do = append(c.add, run("produce", 1)), append(c.do, run("consume", 2))
				}))
			}
		}
		perJob := func(times []time.Duration) time.Duration {
			return slices.Sorted(slices.Values(times))[rounds/2] / time.Duration(jobs)
		}
		for _, c := range all {
			b.row(library[0], c.name, number(1/perJob(c.add).Seconds()), number(1/perJob(c.do).Seconds()), duration(perJob(c.cpu)))
		}
		b.cleanUp()
	}
}

// runProgram gives Node.js the packages that are installed in a folder.
func runProgram(modules, program string, args ...string) {
	ctx, cancel := context.WithTimeout(context.Background(), waitMax)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(modules, "node_modules"))
	if output, err := cmd.CombinedOutput(); err != nil {
		check(fmt.Errorf("%s: %w\n%s", cmd, err, output))
	}
}
