// Package bigkeys measures with real servers how long a large command makes other clients wait, how
// long it takes compared with redis-server, and how much memory it needs. commands.txt lists the
// commands.
//
//	make bigkeys                                         all of them, with a million elements
//	make bigkeys ARGS="-commands 'COPY|^ZUNION'"         those that match
//	make bigkeys ARGS="-commands @tour -nodes 3"         one of each kind, with a second neighbour on a follower
//	make bigkeys-upkeep                                  the freeing of memory after DEL, expiry and trims
package bigkeys
