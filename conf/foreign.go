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
		"server-threads":                    "io-threads",
	}
}

// foreignDirective is a directive of a later Redis or of another server. It is accepted in files
// and has no effect.
type foreignDirective struct {
	defaultValue string // in that server; this value causes no notice
	why          string
}

const whyNewer = "It tunes a part of the other server that is not here."

// foreignDirectives returns the directives of Redis 7.2 and later, and those that only Valkey or
// KeyDB have.
func foreignDirectives() map[string]foreignDirective {
	return map[string]foreignDirective{
		"locale-collate": {"", "SORT ALPHA compares as in Redis 7.0."},

		"hide-user-data-from-log":           {"yes", "The log never shows the data of users."},
		"rdb-version-check":                 {"strict", "Dumps of every version that is known are read."},
		"dual-channel-replication-enabled":  {"no", whyReplication},
		"repl-mptcp":                        {"no", whyReplication},
		"replica-full-sync-buffer-limit":    {"256mb", whyReplication},
		"availability-zone":                 {"", whyNewer},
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
	}
}
