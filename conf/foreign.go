package conf

// foreignAliases maps the names that Valkey, KeyDB and some packagers use to directives of the
// table. They work in files, CONFIG GET and CONFIG SET, but patterns of CONFIG GET do not match
// them.
func foreignAliases() map[string]string {
	return map[string]string{
		"primaryauth":                       "masterauth",
		"primaryuser":                       "masteruser",
		"server-cpulist":                    "server_cpulist",
		"bio-cpulist":                       "bio_cpulist",
		"aof-rewrite-cpulist":               "aof_rewrite_cpulist",
		"bgsave-cpulist":                    "bgsave_cpulist",
		"commandlog-execution-slower-than":  "slowlog-log-slower-than",
		"commandlog-slow-execution-max-len": "slowlog-max-len",
		"lua-enable-insecure-api":           "lua-enable-deprecated-api",
		"server-threads":                    "io-threads",
	}
}

// unsupportedDirective is a directive of a later Redis or of another server. It is accepted in
// files and has no effect.
type unsupportedDirective struct {
	defaultValue string // in that server; this value causes no notice
	ignoreReason string
}

const (
	whyNewer      = "It tunes a part of the other server that does not exist here."
	whyOneAddress = "Clients and members get the same address: see cluster-announce-ip and cluster-announce-port."
	whyXCFGSET    = "XCFGSET sets this for each stream."
	whyBackup     = "BACKUP is another command here: see backup-url."
	whySlowlog    = "An entry has at most 32 arguments of 128 bytes."
	whyNoChild    = "This server never forks."
	whyHotkeys    = "HOTKEYS START takes these settings as arguments."
	whyPriority   = "Clients of all addresses share maxclients."
	whyOneCert    = "All clients get the certificate of tls-cert-file."
	whyRDMA       = "RDMA is not supported."
)

// foreignDirectives returns the directives of Redis 7.2 and later, and those that only Valkey or
// KeyDB have.
func foreignDirectives() map[string]unsupportedDirective {
	return map[string]unsupportedDirective{
		"locale-collate": {"", "SORT ALPHA compares as in Redis 7.0."},

		"hide-user-data-from-log":           {"yes", "The log never shows the data of users."},
		"rdb-version-check":                 {"strict", "Dumps of every version that is known are read."},
		"dual-channel-replication-enabled":  {"no", whyReplication},
		"repl-mptcp":                        {"no", whyReplication},
		"replica-full-sync-buffer-limit":    {"256mb", whyReplication},
		"events-per-io-thread":              {"2", whyNewer},
		"prefetch-batch-max-size":           {"16", whyNewer},
		"max-new-connections-per-cycle":     {"10", whyNewer},
		"max-new-tls-connections-per-cycle": {"1", whyNewer},
		"extended-redis-compatibility":      {"no", "This server always answers as Redis."},
		"import-mode":                       {"no", whyNewer},
		"log-format":                        {"legacy", "The log has one format."},
		"log-timestamp-format":              {"legacy", "The log has one format."},
		"mptcp":                             {"no", whyNewer},
		"replica-weighting-factor":          {"2", whyNewer},
		"active-client-balancing":           {"yes", whyNewer},

		"active-defrag-cycle-us":                       {"500", whyDefrag},
		"aof-load-corrupt-tail-max-size":               {"0", whyAOF},
		"cluster-announce-client-ipv4":                 {"", whyOneAddress},
		"cluster-announce-client-ipv6":                 {"", whyOneAddress},
		"cluster-announce-client-port":                 {"0", whyOneAddress},
		"cluster-announce-client-tls-port":             {"0", whyOneAddress},
		"cluster-announce-human-nodename":              {"", "Use node-name."},
		"cluster-blacklist-ttl":                        {"60", whyCluster},
		"cluster-compatibility-sample-ratio":           {"0", "See cluster-slot-stats-enabled."},
		"cluster-config-save-behavior":                 {"sync", whyCluster},
		"cluster-databases":                            {"1", "The directive databases applies to shards too."},
		"cluster-manual-failover-timeout":              {"5000", whyCluster},
		"cluster-slot-migration-handoff-max-lag-bytes": {"1048576", whyCluster},
		"cluster-slot-migration-log-max-len":           {"1000", whyCluster},
		"cluster-slot-migration-write-pause-timeout":   {"10000", whyCluster},
		"hash-seed":                              {"", "All members of a group already scan in the same order."},
		"key-memory-histograms":                  {"no", whyNewer},
		"lookahead":                              {"16", whyNewer},
		"rdma-bind":                              {"", whyRDMA},
		"rdma-completion-vector":                 {"-1", whyRDMA},
		"rdma-port":                              {"0", whyRDMA},
		"rdma-rx-size":                           {"1048576", whyRDMA},
		"slot-migration-max-failover-repl-bytes": {"0", whyCluster},
		"stream-idmp-duration":                   {"100", whyXCFGSET},
		"stream-idmp-maxsize":                    {"100", whyXCFGSET},
		"unixsocketgroup":                        {"", "The socket gets the group of the process, or that of a setgid directory."},
		"vset-force-single-threaded-execution":   {"no", whyNewer},

		"array-slice-size":                             {"4096", whyNewer},
		"array-sparse-kmax":                            {"10", whyNewer},
		"array-sparse-kmin":                            {"5", whyNewer},
		"backup-sealed-ttl":                            {"0", whyBackup},
		"backupdirname":                                {"backupdir", whyBackup},
		"hash-max-template-entries":                    {"0", whyNewer},
		"hash-min-template-entries":                    {"0", whyNewer},
		"hash-rdb-load-max-template-entries":           {"0", whyNewer},
		"hash-rdb-load-min-template-entries":           {"0", whyNewer},
		"hash-rdb-load-template-disassembly-threshold": {"0", whyNewer},
		"preload-file":                                 {"", "Only the usual files are imported."},
		"slowlog-entry-max-argc":                       {"32", whySlowlog},
		"slowlog-entry-max-string-len":                 {"128", whySlowlog},
		"tls-expected-peer-name":                       {"", "No connection to another server uses TLS."},
		"tls-groups":                                   {"", "No connection uses TLS."},

		"cluster-message-gossip-perc":               {"10", whyCluster},
		"cluster-ping-interval":                     {"0", whyCluster},
		"cluster-replica-priority":                  {"0", whyCluster},
		"debug-context":                             {"", whyNewer},
		"enable-debug-assert":                       {"no", whyNewer},
		"forkless-infrastructure-enabled":           {"no", whyNoChild},
		"forkless-policy":                           {"require-fork", whyNoChild},
		"hotkeys-sampling-percentage":               {"1", whyHotkeys},
		"hotkeys-top-k":                             {"0", whyHotkeys},
		"hotkeys-window-seconds":                    {"1", whyHotkeys},
		"io-threads-always-active":                  {"no", whyNewer},
		"maxclients-reserved":                       {"0", whyPriority},
		"maxmemory-scripts":                         {"0", "The stored scripts have a limit of their own."},
		"min-io-threads-avoid-copy-reply":           {"7", whyNewer},
		"min-string-size-avoid-copy-reply":          {"16384", whyNewer},
		"min-string-size-avoid-copy-reply-threaded": {"65536", whyNewer},
		"priority-preemptive-poll-interval-us":      {"2000", whyNewer},
		"priority-subnets":                          {"", whyPriority},
		"repl-compression":                          {"no", whyReplication},
		"repl-throttling-enabled":                   {"no", whyReplication},
		"tls-alt-cert-file":                         {"", whyOneCert},
		"tls-alt-key-file":                          {"", whyOneCert},
		"tls-alt-key-file-pass":                     {"", whyOneCert},
	}
}
