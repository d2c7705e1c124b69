// Package replica is this node's member of the Raft group. It carries opaque bytes: it proposes
// batches to the log, passes committed entries to a state machine, and tells readers when they may
// read. Only the machine knows what the bytes mean.
//
// It is built on dragonboat. Only this package, its log and its transport use that library, so that
// it can be replaced.
//
//	machine := ...                         // Machine: decodes entries, applies them
//	rep, err := replica.Open(replica.Options{Machine: machine, ...})
//	batcher := replica.NewBatcher(rep, replica.BatcherOptions[L]{...})
//	<-batcher.Ready()                      // there is a leader, and the log is replayed
//
//	batch := batcher.OpenFor(len(request)) // a write, from any goroutine
//	batch.Body = append(batch.Body, request...)
//	batch.Requests++
//	batch.Local.add(client)
//	batcher.Done()
//
//	local, ok := batcher.InFlight(incarnation, number) // the machine applies it
//	...                                                // replies go to local, if ok
//	batcher.Applied(number)                            // now OnDecided is called
//
//	rep.ReadIndex(func(err error) { ... }) // reads, once per event loop iteration
//
//	batcher.Close(); rep.Close()           // in that order
//
// # Goroutines
//
//	runTicks          Raft's clock                Replica.Open to Close, which waits
//	awaitProposals    outcomes of proposals       likewise
//	awaitReads        answers to ReadIndex        likewise
//	pollOnDemand      two, for read_lease.go      likewise
//	compactor.run     compaction of the log       likewise
//	retryTimeoutNow   leadership transfers        likewise
//	electSoleVoter    a sole voter's election     exits once there is a leader
//	Batcher.run       timeouts and retries        NewBatcher to Close, which waits
//
// dragonboat has its own goroutines, from Open to Close. One steps Raft and waits for the disk. One
// applies: it calls Machine and Batcher.Decided and, in a group of one, proposes the next batch.
// One reports leader changes, through OnLeaderChange.
//
// Locks, outermost first: nothing outside the batcher is called with Batcher.mu held, except as its
// comment says. Replica.raftCallGate (shared) is held around single calls into dragonboat.
//
// # On disk
//
// Options.Dir holds the file identity (see identity.go), our lock, and dragonboat's files. These
// never change: the ids of the node and the group, the number of the log's shards as dragonboat
// counts them, the kind of the log (replica/internal/raftlog), and the use of a node registry,
// through which members are named by id and not by address (registry.go).
package replica
