package replica

import (
	"fmt"
	"time"

	"github.com/lni/dragonboat/v4"
)

// Base makes the machine's current state the base of the log, and returns when that state is
// durable and the log before it is truncated. It is for a machine that was opened with existing
// data that no entry produced: a joining member then gets a snapshot instead of the log from its
// beginning.
func (r *Replica) Base() error {
	log, err := r.nodeHost.GetLogReader(shardID)
	if err != nil {
		return fmt.Errorf("replica: %w", err)
	}
	if err := r.compactor.flush(); err != nil {
		return err
	}
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		state, err := r.nodeHost.RequestSnapshot(shardID, dragonboat.SnapshotOption{OverrideCompactionOverhead: true},
			r.raftTimeout(compactTimeout))
		if err == nil {
			err = r.compactor.await(state)
		}
		if err != nil && err != errSnapshotSkipped {
			return err
		}
		for range compactPolls { // the log is truncated a moment later
			if first, _ := log.GetRange(); first > 1 {
				return nil
			}
			select {
			case <-poll.C:
			case <-r.stop:
				return ErrClosed
			}
		}
	}
}

// compactPolls is how often Base checks the log before it requests another snapshot.
const compactPolls = 100
