// Package chaos checks the promises of three nodes, and sometimes four, under faults. Two faults happen at a time. One concerns nodes: they are
// killed, stopped or cut off, their disks are full, stuck or lose power, members come and go. The other concerns the rest: a clock jumps, strobes or
// drifts, links delay, lose, double and reorder packets, clients are disconnected, the leadership moves, the past is compacted. A seed chooses them.
//
//	make chaos                                    a long run: DURATION, ROUND, INTERVAL, SEED, ONLY, WORK and FOLDER may be set
//	make chaos SHARDS=true                        two groups, between which the keys move all the time; a third of the clients are forwarded
//	make chaos REPLICA=true                       a full cache, and a replica group of it with readers
//	go test ./test/chaos                          the short form, and histories with known faults for the checks
//
// Clients on every node count, compare and set, read stale, move money between accounts, push and pop, let keys expire, hold leases, take tokens by script, and write
// strings, hashes, sets, sorted sets and lists. Others use CLIENT TRACKING. Clients of etcd's API watch a key and take a lock.
// After each round the faults end, and the replies are compared with possible histories: linearizable
// by porcupine, or by a rule of their own. The nodes' states must have the same hash. If something is wrong, histories, logs and disks are kept, and
// the run says where.
//
// Networks are namespaces of the kernel. Slow links are network devices whose other end is this process. Disks are images on loop devices, and lose
// their power by a request to ext4. All that needs root and the programs ip, nsenter, unshare and mkfs.ext4. Parts that are missing are left out, and
// the run says so. REDOUBT_TEST_CLOCK of cmd/redoubt makes a node's clock wrong.
package chaos
