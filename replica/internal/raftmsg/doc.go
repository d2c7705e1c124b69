// Package raftmsg defines what the members of a group store and send: entries, messages, membership
// changes and the metadata of snapshots, with their encodings.
//
// The encodings are those of all releases, so members of different versions can form a group, and
// they do not depend on the Raft library. Except for entries they are protobuf; comments give the
// field numbers. Decoders accept any bytes without a panic, and skip unknown fields.
package raftmsg
