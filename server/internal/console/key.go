package console

import (
	"context"
	"strconv"

	"github.com/redoubt-db/redoubt/internal/client"
)

type keyQuestion struct {
	DB     int    `json:"db"`
	Key    Text   `json:"key"`
	Before string `json:"before"` // a revision: the page of history in front of it
}

// Key is what the page shows of a key.
type Key struct {
	Type      string  `json:"type"` // "none" if it does not exist
	Size      int64   `json:"size"` // bytes or elements
	TTL       int64   `json:"ttl"`  // milliseconds; negative if there is none
	Writes    []Write `json:"writes"`
	Next      string  `json:"next,omitempty"` // there are older writes, in front of this revision
	Compacted string  `json:"compacted"`      // nothing older can be read
	Since     int64   `json:"since"`          // when that was, in seconds since 1970; 0 if not known
	Kept      string  `json:"kept"`           // how long history is kept; "" without a limit
	Large     bool    `json:"large,omitempty"`
	Stale     bool    `json:"stale,omitempty"`  // there is no quorum
	NoPast    string  `json:"nopast,omitempty"` // why the user gets no history
}

func (c visit) key(ctx context.Context, q keyQuestion) (any, error) {
	before, err := revision(q.Before)
	if err != nil {
		return nil, err
	}
	a, err := c.open(ctx, q.DB)
	if err != nil {
		return nil, err
	}
	defer a.close()
	name := string(q.Key)
	k := &Key{TTL: -1, Kept: a.kept, Stale: a.stale}
	if err := a.describe(k, name); err != nil {
		return nil, err
	}
	k.Compacted, k.Since = strconv.FormatUint(a.compacted, 10), c.node.When(max(a.compacted, 1))
	if k.NoPast = c.lacks("history", "at"); k.NoPast != "" {
		return k, nil
	}
	rows, more, err := a.history(name, before)
	if err != nil {
		return nil, err
	}
	h := readHistory(rows, k.Type, a.compacted)
	k.Writes = h.writes(more)
	if n := len(k.Writes); more && n > 0 {
		k.Next = k.Writes[n-1].Revision
	}
	if !k.Large {
		a.lookBack(name, k.Writes, a.compacted)
	}
	return k, nil
}

// describe tells the type, size and time to live that the key has now.
func (a *asker) describe(k *Key, name string) error {
	t, err := a.do("TYPE", name)
	if err != nil {
		return err
	}
	k.Type = t.Text
	if k.Type == "none" {
		return nil
	}
	if k.Size, err = a.size(0, k.Type, name); err != nil {
		return err
	}
	k.Large = k.Type != "string" && k.Size > pastMax
	k.TTL, err = a.number(0, "PTTL", name)
	return err
}

// size is in bytes for a string, else in elements.
func (a *asker) size(at uint64, kind, name string) (int64, error) {
	command := map[string]string{"string": "STRLEN", "hash": "HLEN", "list": "LLEN", "set": "SCARD", "zset": "ZCARD", "stream": "XLEN"}[kind]
	if command == "" {
		return 0, nil
	}
	return a.number(at, command, name)
}

// Limits of a page of history.
const (
	rowsMax      = 50      // that HISTORY is asked for
	historyBytes = 4 << 20 // that they may take, estimated by the newest two
)

// history returns the newest changes in front of a revision; 0 is all. It first asks for two, to see how large they are: fifty versions of a value of 10
// MB would take half a gigabyte.
func (a *asker) history(name string, before uint64) (rows []client.Reply, more bool, err error) {
	ask := func(count int) (bool, error) {
		args := []string{"HISTORY", name, "REV", "WHO", "COUNT", strconv.Itoa(count)}
		if before > 1 {
			args = append(args, "TO", strconv.FormatUint(before-1, 10))
		}
		r, err := a.do(args...)
		rows = r.List
		return len(rows) == count, err
	}
	more, err = ask(2)
	if err != nil || !more {
		return rows, false, err
	}
	if count := min(rowsMax, historyBytes/(bytesOf(rows)/2+1)); count > 2 {
		more, err = ask(count)
	}
	return rows, more, err
}

func bytesOf(list []client.Reply) int {
	n := 0
	for i := range list {
		n += len(list[i].Text) + bytesOf(list[i].List)
	}
	return n
}
