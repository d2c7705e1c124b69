// Package server is one node. It starts and stops the components, runs maintenance, raises alarms,
// and exports the data. Package clients serves the connections, package commit proposes writes to
// the log, and internal/admin answers administrative commands.
//
// Open (server.go) shows the order of startup, and Close (shutdown.go) that of shutdown.
//
// # Goroutines
//
//   - Four run maintenance, and start others for slow tasks: releasing memory or disk space, a new
//     leader's takeover, and leadership transfer. All exit after maintenance.stop, and
//     maintenance.wait waits for them.
//   - The early port has one for each listener and each connection, until earlyPort.handOver.
//   - The metrics port has one for each listener and each connection, until monitoringServer.stop.
//     The console queries other members on further ones, for a second at most.
//   - Nothing waits for these: reportStartup exits when Open returns, exitWhenRemoved and
//     certificateReloader.run when the group stops, and that of compactLog when the log is
//     compacted.
//
// # Locks, outermost first
//
//  1. conf.Set.mu, held while a configuration change is validated and its subscribers are notified,
//     and while the configuration file is rewritten. Reading the configuration takes no lock.
//     Settings.Sync holds a lock of its own around it.
//  2. sm.Machine.snapshotLoadMu, held while a snapshot replaces the state. Then sm.Machine.mu,
//     which readers share, and which is taken exclusively at the start and the end of that
//     replacement.
//  3. The store's lock. Readers share it (Machine.RLock). Apply takes it exclusively for at most 32
//     requests at a time, and so does each step of Store.Offload. A read that rebuilds an old
//     version of a large collection takes Store.largeRebuildMu first.
//  4. replica.Replica.mu, held for one step of Raft and the sending of its messages. replica's
//     package comment has the locks around it.
//  5. Batcher.mu, between Open and Done. Only the clock and the seed function for the header are
//     called while it is held.
//  6. commit's memoryAdmission.mu. It is taken before 2, when a write is staged under maxmemory.
//     So are fullListState.mu and then limitedDatabase.mu, under database-maxmemory.
//  7. watch.Feed.mu, and then the lock of its ring buffer. applyNotifications.mu, which is held
//     while events are posted to the loops.
//  8. loop.mu, waitqueue.Set.mu, keyspace's indexer.mu, large.KeyLocks.mu, pubSubHub.mu,
//     scriptlimit.Limiter.mu, clientCaches.mu, pause.State.mu, registry.List.mu, and the locks in
//     internal/diagnostics. Each is held for a few instructions, and never inside another of them.
//
// In replica/internal/raftlog the order is writeMu, filesMu, mu, and then the locks of
// backgroundSync, deferredSync and spareSegment. Before a flush, Pebble waits for the log's sync
// while it holds one of its own locks, which apply needs only to begin another memtable.
//
// # I/O under a lock
//
// An event loop does no disk I/O while it holds the store's lock. It does file I/O under
// conf.Set.mu for administrative commands: CONFIG SET of a TLS directive reads the certificate
// files, and CONFIG REWRITE writes the configuration file. The loop's other clients wait during
// that time.
//
// Raft reads its log under Replica.mu only after a startup, for entries that the previous process
// has left unapplied.
//
// String commands, and reads of collections, load cold values without the lock. Other reads hold
// the store's shared lock while they read the disk: the lookup of an old version (AT, HISTORY), and
// the load of a cold string by a script or SORT. They run on the worker pool, and apply waits for
// that one disk read. Apply itself reads the disk under the exclusive lock when a write needs a
// cold value.
package server
