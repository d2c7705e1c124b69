package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/backup/archive"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// This file has the parts of restore that concern several shards or members.

const founderPollInterval = time.Second

// shardsAt returns the shards that a backup has at the chosen time.
func shardsAt(from backup.Continuous) ([]archive.Shard, error) {
	if from.Time.IsZero() || from.Group != 0 || from.History != "" {
		return nil, errors.New("--all and --shard need --to-time, and take neither --group nor --history; see --list for the times")
	}
	reader, err := archive.NewReader(from.URL, from.CredentialsFile, from.IdentityFile, newBackupTool().Progress)
	if err != nil {
		return nil, err
	}
	return reader.Shards(context.Background(), from.Time)
}

// restoreAll restores each shard into a directory of its own, below folder.
func restoreAll(from backup.Continuous, folder string, bump uint64) error {
	shards, err := shardsAt(from)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	for i, s := range shards {
		from.Group = s.GroupID
		if err := restoreContinuous(from, filepath.Join(folder, fmt.Sprint("shard-", i)), bump); err != nil {
			return err
		}
		fmt.Printf("It is shard %016x, with the slots %q\n", s.ShardID, s.Slots)
	}
	fmt.Println("Start a node on each directory, and connect them with redoubt add-shards --rejoin")
	return nil
}

// restoreShard restores what restoreAll would put into the directory with a number.
func restoreShard(from backup.Continuous, number, count int, dir string, bump uint64) error {
	shards, err := shardsAt(from)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if len(shards) != count {
		return fmt.Errorf("restore: the backup has %d shards at that time, and not %d", len(shards), count)
	}
	from.Group = shards[number].GroupID
	return restoreContinuous(from, dir, bump)
}

// parseShard parses "1/3", the second of three shards.
func parseShard(text string) (number, count int, err error) {
	_, err = fmt.Sscanf(text, "%d/%d", &number, &count)
	if err != nil || number < 0 || number >= count || text != fmt.Sprint(number, "/", count) {
		return 0, 0, errors.New("it must be a number from 0 on, a slash, and the number of shards")
	}
	return number, count, nil
}

// foundsGroup reports whether a member should start from the backup. That is the first member of a
// group that does not exist yet. After the loss of its disk, it has to join the others instead.
func foundsGroup(self backup.Remote, founders []string, dir string) bool {
	_, err := os.Stat(filepath.Join(dir, datadir.Unfinished))
	if self.Address != founders[0] || datadir.HasData(dir) && err != nil {
		return false
	}
	return !slices.ContainsFunc(founders[1:], func(address string) bool {
		other := self
		other.Address = address
		return awaitState(other) != "forming"
	})
}

// awaitState returns the state in a node's reply to RAFT HELLO, as soon as there is one.
func awaitState(node backup.Remote) string {
	for lastError := ""; ; time.Sleep(founderPollInterval) {
		c, err := client.Dial(node, dialTimeout)
		if err == nil {
			var hello client.Reply
			hello, err = c.Do(dialTimeout, "RAFT", "HELLO")
			if c.Close(); err == nil {
				return hello.Pairs()["state"]
			}
		}
		if err.Error() != lastError {
			lastError = err.Error()
			fmt.Fprintf(os.Stderr, "Waiting for %s, to learn whether the group exists: %v\n", node.Address, err)
		}
	}
}
