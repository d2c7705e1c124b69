// Package server is one node. It starts and stops the components, runs maintenance, raises alarms,
// exports the data, and answers administrative commands. Package clients serves the connections,
// and package commit proposes writes to the log.
//
// Open (server.go) shows the order of startup, and Close (shutdown.go) that of shutdown.
//
// # Goroutines
//
//   - Four run maintenance, and start others for slow tasks: releasing memory or disk space, a new
//     leader's takeover, and leadership transfer. All exit after maintenance.stop, and
//     maintenance.wait waits for them.
//   - One writes each backup, until its pipe is read to the end or closed. backups.stop waits for
//     it.
//   - The metrics port has one for each listener and each connection, until monitoringServer.stop.
//     The console queries other members on further ones, for a second at most.
//   - Nothing waits for these: reportStartup exits when Open returns, exitWhenRemoved and
//     certificateReloader.run when the group stops, and that of onDiskFull when the log is
//     compacted.
package server
