// Package chaos checks the guarantees of three nodes, and sometimes four, under injected faults.
// Two faults happen at a time. One affects nodes: they are killed, stopped or partitioned, their
// disks fill up, hang or lose power, and members are added and removed. The other affects the rest:
// a clock jumps, strobes or drifts, links delay, drop, duplicate and reorder packets, clients are
// disconnected, the leadership moves, and history is compacted. A seed chooses them.
//
//	make chaos                    a long run: DURATION, ROUND, INTERVAL, SEED, ONLY, WORK and FOLDER may be set
//	make chaos SHARDS=true        two groups, between which the keys move all the time; a third of the clients are forwarded
//	make chaos REPLICA=true       a full cache, and a replica group of it with readers
//	make chaos CACHE=true         dist/cache.conf loses disks and machines; also with SHARDS=true and SECURE=true
//	make chaos MEMORY=true        with durability memory, and machines that never return; also with SHARDS=true and CACHE=true
//	make chaos MIXED=last         members change between the last release and this program; OLD may name its program
//	make chaos LOCALS=false       without the local members that join, vanish, stall, are cloned and return
//	make chaos OPTIONS=...        with more arguments for the nodes, such as "--durability replicated"
//	make chaos BACKUP=false       without a continuous backup, which holds back compaction
//	go test ./test/chaos          the short form, and histories with known violations for the checks
//
// Clients on every node count, compare and set, read stale data, move money between accounts, push
// and pop, let keys expire, hold leases, take tokens in a script, and write strings, hashes, sets,
// sorted sets and lists. Others use CLIENT TRACKING, or search documents that change. Clients of
// etcd's API watch a key and take a lock. After each round the faults stop, and the replies are
// checked: for linearizability by porcupine, or by a rule of their own. The nodes' states must have
// the same hash, and with make chaos so must a restore of the continuous backup. If something is
// wrong, histories, logs and disks are kept, and the run says where. An error that no fault
// explains, an operation that hardly ever succeeds, and a check that times out are failures too.
//
// Networks are kernel namespaces. Slow links are network devices whose other end is this process.
// Disks are images on loop devices, and lose power through an ioctl of ext4. All that needs root
// and the programs ip, nsenter, unshare and mkfs.ext4. Faults whose requirements are missing are
// left out, and the run says so. REDOUBT_TEST_CLOCK of cmd/redoubt skews a node's clock.
package chaos
