// Package server is one node. It starts the parts and ends them, does the chores, raises alarms, makes copies of the data, and answers the
// commands of operators. Package clients serves the connections, and package commit takes writes to the log.
//
// Open (server.go) shows the order of the start, and Close (ending.go) that of the end.
//
// # Goroutines
//
//   - Three run the chores, and start others for slow ones: giving memory or disk space back, the first duties of a new leader, handing the
//     leadership over. All end at chores.end, and chores.wait waits for them.
//   - One writes each backup, until its pipe is read or closed. backups.stop waits for it.
//   - The metrics port has one for each listener and each connection, until probes.stop. The console asks other members from further ones, for
//     a second at most.
//   - Nobody waits for these: reportStart ends when Open returns, endWhenRemoved with the group, and that of diskFull when the log is shortened.
package server
