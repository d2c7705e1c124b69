// Package powerloss cuts the power of a node that runs in this process. Its file systems forget
// what was not synced: one has the Raft log, another the store, which has no log of its own. After
// the power loss, everything that was acknowledged must still be there, and each increment must
// count once. The state must equal that of a machine that applied the log without interruption.
package powerloss
