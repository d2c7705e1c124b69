package raftlog

import (
	"encoding/json"
	"errors"
	"os"
)

// votersName is a file next to a log that may lose entries. Release 0.14.0 does not update it, and
// removes it together with a log in memory.
const votersName = "voters"

// VoterRecord says whose votes counted when a log ended at an entry.
type VoterRecord struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	// Sets has the voters at the commit index, and after each later change. It is empty if they are
	// not known.
	Sets [][]uint64 `json:"sets"`
}

// ReadVoters returns the zero value if the file is missing or damaged.
func (l *Log) ReadVoters() (record VoterRecord) {
	text, err := l.readSmallFile(votersName)
	if err == nil {
		err = json.Unmarshal([]byte(text), &record)
	}
	if err != nil {
		return VoterRecord{}
	}
	return record
}

// WriteVoters replaces the file durably.
func (l *Log) WriteVoters(record VoterRecord) error {
	text, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return l.replaceFile(votersName, string(text))
}

// RemoveVoters needs no free space.
func (l *Log) RemoveVoters() error {
	err := l.sweep([]string{votersName})
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
