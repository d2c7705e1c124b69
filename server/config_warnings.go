package server

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp/words"
)

// Warnings about the configuration go to the log, RAFT INFO and redoubt status. They are not
// alarms: a value that CONFIG SET has changed is no fault, and must not page anybody.

// warningList has the current warnings, and logs each when it appears.
type warningList struct {
	waitReason func() string // what the node waits for, which it logs itself

	mu      sync.Mutex
	current []string
}

// update replaces the warnings. It does not log those in quiet.
func (w *warningList) update(log *slog.Logger, loud, quiet []string) {
	w.mu.Lock()
	before := w.current
	w.current = slices.Concat(loud, quiet)
	w.mu.Unlock()
	for _, text := range loud {
		if !slices.Contains(before, text) {
			log.Warn(text)
		}
	}
}

// text returns the warnings, one per line.
func (w *warningList) text() (lines string) {
	if reason := w.waitReason(); reason != "" {
		lines = "This member waits: " + reason + "\n"
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, text := range w.current {
		lines += words.OneLine(text) + "\n"
	}
	return lines
}

// reviewSettings updates the warnings. It is called at the end of startup, and then once a second.
func (srv *Server) reviewSettings() {
	srv.redisFiles.reviewDurability()
	files, filesWarning := srv.configFiles.current(srv.conf)
	view, loud, quiet := srv.conf.View(), append(srv.group.Warnings(files), filesWarning), []string(nil)
	for _, n := range srv.conf.WarningsWith(files) {
		if n.Directive == "tls-revoked-keys" && srv.users.HasRevoked(files.String(n.Directive)) {
			continue
		}
		if d, _ := view.Lookup(n.Directive); d.Meaning != conf.Active && srv.state.IsStarting() {
			quiet = append(quiet, n.Text) // the caller of conf.Load has logged its notices
		} else {
			loud = append(loud, n.Text)
		}
	}
	loud = append(loud, srv.users.Warning(), srv.memoryWarning(), retentionWarning(view), srv.group.KeyWarning(), srv.joinLoginWarning())
	loud = append(loud, srv.protectedKeysWarning())
	loud = append(loud, srv.redisFiles.warnings()...)
	srv.configWarnings.update(srv.log, slices.DeleteFunc(loud, func(text string) bool { return text == "" }), quiet)
}

// warnIfUnprotected only logs, since the network itself may keep strangers out.
func warnIfUnprotected(log *slog.Logger, view *conf.View, defaultUser *acl.User) {
	isRemote := func(host string) bool { return host != "localhost" && !net.ParseIP(host).IsLoopback() }
	if defaultUser.Open() && !view.Bool("protected-mode") && view.Int("port") != 0 &&
		slices.ContainsFunc(members.BoundHosts(view), isRemote) {
		log.Warn("Whoever reaches this node's port can read and change all data without a password. Set requirepass, unless the " +
			"network keeps strangers out")
	}
}

func retentionWarning(view *conf.View) string {
	until := time.Unix(view.Int("backup-keep-until"), 0)
	if time.Now().After(until) || view.Int("backup-retention") == 0 {
		return ""
	}
	return fmt.Sprintf("backup-retention deletes nothing before %s (backup-keep-until), and then all that is older than %s. If that is "+
		"a mistake, raise backup-retention", until.UTC().Format(time.RFC3339), view.BackupRetention(until))
}
