package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/backup/archive"
	"github.com/redoubt-db/redoubt/internal/objectstore/location"
)

// This file has the parts of restore and check that concern continuous backups.

// continuousURL returns the address of the continuous backup that an argument names. It reports
// false for a file.
func continuousURL(arg string) (string, bool) {
	if location.IsURL(arg) {
		return arg, true
	}
	if info, err := os.Stat(arg); err != nil || !info.IsDir() {
		return "", false
	}
	path, err := filepath.Abs(arg)
	return path, err == nil
}

// storeFlags adds the flags that say how to read a continuous backup.
func storeFlags(flags *flag.FlagSet, c *backup.Continuous) {
	flags.StringVar(&c.CredentialsFile, "credentials-file", "",
		"`file` with the credentials of a bucket; by default they are in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	flags.StringVar(&c.IdentityFile, "identity-file", "", "`file` with the private key of an encrypted backup, from age-keygen")
	flags.Func("group", "`id` of the group, if several have a continuous backup at the same location", func(text string) (err error) {
		if c.Group, err = strconv.ParseUint(text, 16, 64); err != nil || c.Group == 0 {
			return errors.New("it must be an id as restore --list shows it")
		}
		return nil
	})
}

// targetFlags adds the flags that choose a state of a continuous backup.
func targetFlags(flags *flag.FlagSet, c *backup.Continuous) {
	flags.StringVar(&c.History, "history", "", "`id` of the history to restore, if copies of the group have uploaded too")
	flags.Func("to-revision", "restore a continuous backup as of this `revision`", func(text string) (err error) {
		if c.Revision, err = strconv.ParseUint(text, 10, 63); err != nil || c.Revision == 0 {
			return errors.New("it must be a number above 0")
		}
		return nil
	})
	flags.Func("to-time", "restore a continuous backup as of the end of this `second`, such as 2027-01-08T17:03:11Z",
		func(text string) (err error) {
			c.Time, err = parseSecond(text)
			return err
		})
}

// secondPattern captures a date, a time, and the hours and minutes of an offset. A name like CST is
// ambiguous, so it may only follow an offset. --list prints the revision at the end.
const secondPattern = `^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d(?:[.,]\d+)?) ?` +
	`(?:Z|UTC|GMT|(?:UTC|GMT)?([+-]\d\d)(?::?(\d\d))?(?: [A-Z]+)?)(?: \(REVISION \d+\))?$`

// parseSecond requires a time zone: a guess could restore a state that is hours off.
func parseSecond(text string) (time.Time, error) {
	if n, err := strconv.ParseUint(text, 10, 34); err == nil && n >= 1e9 {
		return time.Unix(int64(n), 0), nil
	}
	if m := regexp.MustCompile(secondPattern).FindStringSubmatch(strings.ToUpper(strings.TrimSpace(text))); m != nil {
		zone := "Z"
		if m[3] != "" {
			zone = m[3] + ":" + cmp.Or(m[4], "00")
		}
		switch t, err := time.Parse(time.RFC3339, m[1]+"T"+m[2]+zone); {
		case err != nil || t.Unix() <= 0:
		case t.Nanosecond() != 0: // the end of that second would include later changes
			return time.Time{}, fmt.Errorf("it must be a whole second; the last one that ends before this time is %s",
				t.Add(-time.Second).Format(time.RFC3339))
		default:
			return t, nil
		}
	}
	return time.Time{}, errors.New("it must be Unix seconds, or have a time zone, as in 2027-01-08T17:03:11Z or 2027-01-08T18:03:11+01:00")
}

// restoreGCPercent keeps the garbage small, because a restore has to fit on the machine of the
// node. Its heap consists of a few large buffers without pointers, so a collection costs little.
const restoreGCPercent = 20

func restoreContinuous(from backup.Continuous, dir string, bump uint64) error {
	debug.SetGCPercent(restoreGCPercent)
	h, err := newBackupTool().RestoreContinuous(from, dir, bump)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	fmt.Printf("Restored revision %d of group %016x, as of %s, as a new group with one member in %s\n",
		h.Revision, h.Cluster, time.UnixMilli(h.LogTime).UTC().Format(time.RFC3339), dir)
	printBump(h.Revision, bump)
	return nil
}

// forEachGroup calls fn for the chosen group, or for all that have a backup.
func forEachGroup(from backup.Continuous, fn func(ctx context.Context, r archive.Reader, group uint64) error) error {
	reader, err := archive.NewReader(from.URL, from.CredentialsFile, from.IdentityFile, newBackupTool().Progress)
	if err != nil {
		return err
	}
	ctx, groups := context.Background(), []uint64{from.Group}
	if from.Group == 0 {
		groups, err = reader.Groups(ctx)
	}
	for i := 0; err == nil && i < len(groups); i++ {
		err = fn(ctx, reader, groups[i])
	}
	return err
}

func listContinuous(from backup.Continuous) error {
	return forEachGroup(from, func(ctx context.Context, r archive.Reader, group uint64) error {
		s, err := r.Summarize(ctx, group)
		if err == nil {
			printSummary(&s)
		}
		return err
	})
}

func checkContinuous(from backup.Continuous) error {
	damagedCount := 0
	gapCount := 0
	hasRivals := false
	var groups []archive.Summary
	err := forEachGroup(from, func(ctx context.Context, r archive.Reader, group uint64) error {
		s, damaged, err := r.Verify(ctx, group)
		if err != nil {
			return err
		}
		printSummary(&s)
		for _, err := range damaged {
			fmt.Printf("  DAMAGED: %v\n", err)
		}
		groups = append(groups, s)
		damagedCount += len(damaged)
		gapCount += len(s.Gaps)
		hasRivals = hasRivals || len(s.Histories) > 0
		return nil
	})
	if err != nil {
		return fmt.Errorf("check: %w", err)
	}
	if damagedCount+gapCount > 0 {
		return fmt.Errorf("check: the backup is incomplete (damaged objects: %d, gaps: %d)", damagedCount, gapCount)
	}
	if hasRivals {
		return errors.New("check: all objects are intact, but several copies of a group have uploaded them")
	}
	fmt.Println("All objects are intact, and there is no gap")
	if missing := archive.MissingSlots(groups); from.Group == 0 && !missing.Empty() {
		fmt.Printf("WARNING: no backup here ends with the slots %s: they are moving, or their shard lacks this backup-url\n", missing)
	}
	return nil
}

func printSummary(s *archive.Summary) {
	fmt.Printf("group %016x", s.GroupID)
	if s.ShardID != 0 {
		fmt.Printf(", shard %016x with slots %q", s.ShardID, s.Slots)
	}
	if s.IsEncrypted {
		fmt.Print(", encrypted")
	}
	fmt.Println()
	for _, r := range s.Ranges {
		fmt.Printf("  %s to %s: bases %d, increments %d, %.1f MB\n", r.First, r.Last, r.BaseCount, r.IncrementCount, float64(r.Bytes)/1e6)
	}
	for _, g := range s.Gaps {
		fmt.Printf("  GAP: %s\n", g)
	}
	for _, h := range s.Histories {
		fmt.Printf("  CONFLICT: %s\n", h)
	}
	for _, d := range s.Deletions {
		fmt.Printf("  %s\n", d)
	}
}
