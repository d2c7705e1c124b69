package backup

import (
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// Timeouts for requests to a node.
const (
	dialMax  = 10 * time.Second
	startMax = 30 * time.Minute // the node hashes all of its data before it sends the first byte
)

// Remote is a running node.
type Remote = client.Remote

// Take backs up a running node over its client port, as of a revision; 0 is the newest.
func Take(from Remote, revision uint64, file string, w io.Writer) (Header, error) {
	return Tool{}.Take(from, revision, file, w)
}

// Take does what the function Take does, and reports its progress.
func (t Tool) Take(from Remote, revision uint64, file string, w io.Writer) (Header, error) {
	c, err := client.Dial(from, dialMax)
	if err != nil {
		return Header{}, err
	}
	defer c.Close()
	if err := t.chooseConsistency(c); err != nil {
		return Header{}, err
	}
	args := []string{"BACKUP", "START"}
	if revision != 0 {
		args = append(args, strconv.FormatUint(revision, 10))
	}
	r, err := c.Do(startMax, args...)
	if err != nil {
		return Header{}, err
	}
	remote, err := parseStartReply(c, r)
	if err != nil {
		return Header{}, err
	}
	remote.backupHeader.IsPossiblyStale = t.AllowsStale
	err = t.write(remote, file, w)
	if err != nil {
		_, _ = c.Do(dialMax, "BACKUP", "STOP", remote.backupID) // otherwise the node stops it after a timeout
	}
	return remote.backupHeader, err
}

// chooseConsistency overrides the node's read-consistency, which could otherwise make a backup
// stale without the mark.
func (t Tool) chooseConsistency(c *client.Conn) error {
	if t.AllowsStale {
		_, err := c.Do(dialMax, "READONLY")
		return err
	}
	_, err := c.Do(dialMax, "READWRITE")
	if _, isReply := errors.AsType[client.ErrorReply](err); isReply { // the user may have nothing but +backup
		return nil
	}
	return err
}

// remoteBackup is a backup in progress on a node.
type remoteBackup struct {
	conn         *client.Conn
	backupID     string
	backupHeader Header
}

// parseStartReply parses the reply to BACKUP START, a list of alternating names and values. It
// ignores names that later versions add.
func parseStartReply(c *client.Conn, r client.Reply) (*remoteBackup, error) {
	b := &remoteBackup{conn: c}
	var bad error
	for i := 0; i+1 < len(r.List); i += 2 {
		value := r.List[i+1].Text
		number := func(base int) uint64 {
			n, err := strconv.ParseUint(value, base, 64)
			bad = errors.Join(bad, err)
			return n
		}
		switch r.List[i].Text {
		case "id":
			b.backupID = value
		case "cluster":
			b.backupHeader.Cluster = number(16)
		case "node":
			b.backupHeader.Node = number(16)
		case "revision":
			b.backupHeader.Revision = number(10)
		case "compacted":
			b.backupHeader.Compacted = number(10)
		case "applied":
			b.backupHeader.Applied = number(10)
		case "logtime":
			b.backupHeader.LogTime = int64(number(10))
		case "content":
			b.backupHeader.Content = number(16)
		}
	}
	if bad != nil || b.backupID == "" {
		return nil, errors.Join(client.ErrReply, bad)
	}
	return b, nil
}

func (b *remoteBackup) header() Header { return b.backupHeader }

func (b *remoteBackup) writeTo(w io.Writer) error {
	for {
		r, err := b.conn.Do(startMax, "BACKUP", "READ", b.backupID)
		if err != nil || r.Null {
			return err
		}
		if _, err := io.WriteString(w, r.Text); err != nil {
			return err
		}
	}
}
