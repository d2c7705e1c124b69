package redisfiles

import (
	"path/filepath"
	"testing"
	"time"
)

// A backup job runs BGSAVE, and then reads rdb_last_bgsave_status.
func TestAOFThatDoesNotFitFailsNoRequestedSave(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.put("appendonly.aof", "commands", "data/unrelated", "")
	n.startWith(Import{Path: filepath.Join(n.root, "appendonly.aof")})
	n.isDiskLow = true
	n.position.Revision = 1
	n.must(n.Save())

	n.position.Revision = 2
	n.isDiskFull = true
	n.saveIfDue(time.Now())
	n.want("dump", n.read("dump.rdb"), "revision 1")
	n.want("status before a save point", n.saveErr, nil)
	n.want("warns", n.warns("not current"), true)
	n.want("the AOF has failed", n.HasAOFFailed(), true)

	n.saveIfDue(time.Now().Add(2 * time.Hour))
	n.want("status after a save point", n.saveErr, ErrNoSpace)
}

func TestRetryOfTheAOFCountsAsASaveIfItWritesTheDump(t *testing.T) {
	for flags, status := range map[string]error{"--appendonly yes": nil, "--save --appendonly yes": ErrNoSpace} {
		n := newNode(t, flags)
		n.start()
		n.onExport = func() error { return ErrNoSpace }
		n.saveIfDue(time.Now())
		n.saveErr = n.Save()
		n.want("the AOF has failed", n.HasAOFFailed(), true)

		n.onExport = nil
		n.saveIfDue(n.retry.notBefore)
		n.want("status with the flags "+flags, n.saveErr, status)
		n.want("the AOF has failed after the retry", n.HasAOFFailed(), false)
	}
}
