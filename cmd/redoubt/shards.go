package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/slot"
)

// This file has the parts of the tools that deal with a cluster of several shards.

const shardListTimeout = 30 * time.Second

// shardRow is an element of RAFT SHARD LIST.
type shardRow map[string]string

// listShards returns the shards of a node's cluster. It returns none if the group is not a shard,
// or if the server refuses the command.
func listShards(remote backup.Remote) (list []shardRow, err error) {
	c, err := client.Dial(remote, dialTimeout)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	r, err := c.Do(shardListTimeout, "RAFT", "SHARD", "LIST")
	if client.Refused(err) {
		return nil, nil
	}
	for _, row := range r.List {
		list = append(list, row.Pairs())
	}
	return list, err
}

// listStableShards is listShards for tools that require that no slot is being moved.
func listStableShards(remote backup.Remote) ([]shardRow, error) {
	list, err := listShards(remote)
	for _, s := range list {
		if s["state"] != "ok" {
			return nil, fmt.Errorf("shard %s is %s; try again when redoubt status shows all shards as ok", s["shard"], s["state"])
		}
	}
	return list, err
}

// backupAll writes a file for each shard into a new folder. Each slot is in exactly one file; if
// that cannot be ensured, the folder is removed.
func backupAll(from backup.Remote, folder string) (err error) {
	before, err := listStableShards(from)
	if err != nil || len(before) == 0 {
		return cmp.Or(err, errors.New("--all needs a cluster of shards, and a user that may run RAFT SHARD"))
	}
	if err := os.Mkdir(folder, 0o700); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(folder))
		}
	}()
	for i, s := range before {
		leader, file := from, filepath.Join(folder, fmt.Sprintf("shard-%d.backup", i+1))
		leader.Address = s["leader"]
		h, err := newBackupTool().Take(leader, 0, file, nil)
		if err != nil {
			return err
		}
		fmt.Fprintf(os.Stderr, "Backed up revision %d of shard %s, slots %s, to %s\n", h.Revision, s["shard"], s["slots"], file)
	}
	after, err := listStableShards(from)
	if err == nil && !slices.EqualFunc(before, after, func(a, b shardRow) bool {
		return a["slots"] == b["slots"] && a["epochs"] == b["epochs"]
	}) {
		err = errors.New("slots have moved meanwhile, so the files would not fit together; try again")
	}
	return cmp.Or(err, datadir.Sync(filepath.Dir(filepath.Clean(folder))))
}

// shardPipes has a client.Pipe to each shard, or a single one if the group is not a shard.
type shardPipes struct {
	conns        []*client.Conn
	pipes        []*client.Pipe
	slotsByShard []slot.Set
	commandTable *command.Table
	layout       slot.Table // has only DividedDatabases
	db           uint32     // selected in all pipes
}

func dialShards(to backup.Remote) (*shardPipes, error) {
	list, err := listStableShards(to)
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		list = []shardRow{{"leader": to.Address}}
	}
	p := &shardPipes{commandTable: command.NewTable(command.Families()...), slotsByShard: make([]slot.Set, len(list))}
	p.layout.DividedDatabases = slot.ParseDatabases(list[0]["databases"])
	for i, s := range list {
		to.Address = s["leader"]
		c, err := client.Dial(to, dialTimeout)
		if err == nil {
			p.conns, p.pipes = append(p.conns, c), append(p.pipes, c.Pipe())
			err = p.slotsByShard[i].UnmarshalText([]byte(s["slots"]))
		}
		if err != nil {
			p.Close()
			return nil, err
		}
	}
	return p, nil
}

// Select sets the database of the following commands. It waits for the reply, since they would run
// in the wrong database after a refusal.
func (p *shardPipes) Select(db uint32) error {
	p.db = db
	if err := p.Send(fmt.Sprint("SELECT ", db), [][]byte{[]byte("SELECT"), fmt.Append(nil, db)}); err != nil {
		return err
	}
	return p.Wait()
}

// PipeOf returns the pipe to the shard of a key.
func (p *shardPipes) PipeOf(key []byte) *client.Pipe {
	if p.layout.IsWhole(p.db) {
		return p.pipes[0]
	}
	return p.pipeOfSlot(slot.Of(key))
}

// FirstPipe returns the pipe to the first shard.
func (p *shardPipes) FirstPipe() *client.Pipe { return p.pipes[0] }

// pipeOfSlot returns the first shard's pipe if no shard owns the slot. It returns the error.
func (p *shardPipes) pipeOfSlot(n int) *client.Pipe {
	return p.pipes[max(0, slices.IndexFunc(p.slotsByShard, func(s slot.Set) bool { return s.Has(n) }))]
}

// Send sends a command to the shard of its keys. A command without keys goes to all shards, except
// FUNCTION, which the first shard distributes.
func (p *shardPipes) Send(name string, args [][]byte) error {
	n, spec := slot.None, p.commandTable.Lookup(args[0])
	if len(p.pipes) == 1 || spec != nil && spec.Name == "FUNCTION" {
		return p.pipes[0].Send(name, args)
	}
	if spec != nil && len(spec.Subcommands) > 0 && len(args) > 1 {
		spec = spec.Lookup(args[1])
	}
	var err error
	if spec != nil && spec.Arity.Allows(len(args)) {
		if n, err = spec.SlotIn(&p.layout, p.db, args, n); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if n == slot.Whole || spec != nil && spec.CoversDatabase() && p.layout.IsWhole(p.db) {
		return p.pipes[0].Send(name, args)
	}
	if n != slot.None {
		return p.pipeOfSlot(n).Send(name, args)
	}
	for _, pipe := range p.pipes {
		err = cmp.Or(err, pipe.Send(name, args))
	}
	return err
}

// EvictedKeys returns the sum of evicted_keys. It leaves out a shard that refuses INFO.
func (p *shardPipes) EvictedKeys() (int64, error) {
	var sum atomic.Int64
	for _, pipe := range p.pipes {
		err := pipe.SendFunc([][]byte{[]byte("INFO"), []byte("stats")}, func(r client.Reply, _ error) error {
			sum.Add(client.Number(client.InfoFields(r.Text)["evicted_keys"]))
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	err := p.Wait()
	return sum.Load(), err
}

// Flush sends the commands that are still buffered.
func (p *shardPipes) Flush() (err error) {
	for _, pipe := range p.pipes {
		err = cmp.Or(err, pipe.Flush())
	}
	return err
}

// Wait returns when all commands are answered.
func (p *shardPipes) Wait() (err error) {
	for _, pipe := range p.pipes {
		err = cmp.Or(err, pipe.Wait())
	}
	return err
}

// Close closes the connections.
func (p *shardPipes) Close() {
	for _, c := range p.conns {
		c.Close()
	}
}
