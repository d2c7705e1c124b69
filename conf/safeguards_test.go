package conf

import (
	"maps"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// harmlessDirectives says why ignoring each directive endangers neither data nor access.
var harmlessDirectives = map[string]string{
	"They tune speed or memory use.": `hz dynamic-hz io-threads-do-reads server_cpulist bio_cpulist aof_rewrite_cpulist bgsave_cpulist
		disable-thp tcp-backlog activerehashing active-expire-effort maxmemory-eviction-tenacity jemalloc-bg-thread activedefrag
		active-defrag-cycle-min active-defrag-cycle-max active-defrag-cycle-us active-defrag-threshold-lower active-defrag-threshold-upper
		active-defrag-max-scan-fields active-defrag-ignore-bytes lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del
		lazyfree-lazy-user-del lazyfree-lazy-user-flush list-compress-depth events-per-io-thread prefetch-batch-max-size lookahead mptcp
		max-new-connections-per-cycle max-new-tls-connections-per-cycle active-client-balancing replica-weighting-factor
		vset-force-single-threaded-execution tls-session-cache-size array-slice-size array-sparse-kmax array-sparse-kmin
		hash-max-template-entries hash-min-template-entries hash-rdb-load-max-template-entries hash-rdb-load-min-template-entries
		hash-rdb-load-template-disassembly-threshold forkless-infrastructure-enabled forkless-policy io-threads-always-active
		maxmemory-scripts min-io-threads-avoid-copy-reply min-string-size-avoid-copy-reply min-string-size-avoid-copy-reply-threaded
		priority-preemptive-poll-interval-us`,
	"They belong to commands that are refused here.":                             `backupdirname backup-sealed-ttl ts- cf-`,
	"They tune an index, or set the limits and defaults of a module's commands.": `search- search. json. bf- bf.`,
	"They concern the process, its log or its statistics.": `daemonize set-proc-title proc-title-template always-show-logo syslog-enabled
		syslog-ident syslog-facility oom-score-adj oom-score-adj-values ignore-warnings crash-log-enabled crash-memcheck-enabled
		use-exit-on-panic watchdog-period log-format log-timestamp-format key-memory-histograms cluster-compatibility-sample-ratio
		slowlog-entry-max-argc slowlog-entry-max-string-len debug-context enable-debug-assert hotkeys-top-k
		hotkeys-sampling-percentage hotkeys-window-seconds`,
	"The log shows no values.": `hide-user-data-from-log`,
	"The Raft log has every acknowledged write, whether or not Redis' files are written.": `save appendonly stop-writes-on-bgsave-error
		shutdown-on-sigint shutdown-on-sigterm shutdown-timeout no-appendfsync-on-rewrite`,
	"They say how Redis' files are written, and change none of their data.": `rdbcompression rdb-save-incremental-fsync rdb-key-save-delay
		key-load-delay loading-process-events-interval-bytes auto-aof-rewrite-percentage auto-aof-rewrite-min-size
		aof-rewrite-incremental-fsync aof-use-rdb-preamble aof-timestamp-enabled aof-disable-auto-gc`,
	"The server always acts as with the strictest value.": `rdbchecksum sanitize-dump-payload lua-enable-deprecated-api rdb-version-check
		aof-load-corrupt-tail-max-size replica-ignore-disk-write-errors propagation-error-behavior cluster-allow-reads-when-down
		replica-ignore-maxmemory rdb-del-sync-files`,
	"They tune the transport of Redis' replication.": `replica-announce-ip replica-lazy-flush repl-diskless-sync repl-diskless-sync-delay
		repl-diskless-sync-max-replicas repl-diskless-load repl-disable-tcp-nodelay repl-ping-replica-period repl-backlog-size
		repl-backlog-ttl dual-channel-replication-enabled repl-mptcp replica-full-sync-buffer-limit repl-compression
		repl-throttling-enabled`,
	"They steer the failovers and slot moves of the cluster bus; those of Raft lose no write.": `cluster-node-timeout cluster-port
		cluster-replica-validity-factor cluster-migration-barrier cluster-allow-replica-migration cluster-replica-no-failover
		cluster-allow-pubsubshard-when-down cluster-link-sendbuf-limit cluster-blacklist-ttl cluster-config-save-behavior
		cluster-manual-failover-timeout cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-log-max-len
		cluster-slot-migration-write-pause-timeout slot-migration-max-failover-repl-bytes cluster-replica-priority
		cluster-message-gossip-perc cluster-ping-interval`,
	"They choose addresses or routes, and admit no client.": `bind-source-addr socket-mark-id cluster-announce-tls-port
		cluster-announce-client-ipv4 cluster-announce-client-ipv6 cluster-announce-client-port cluster-announce-client-tls-port
		cluster-announce-human-nodename rdma-bind rdma-completion-vector rdma-port rdma-rx-size`,
	"They choose among safe handshakes, and admit no other client.": `tls-prefer-server-ciphers tls-dh-params-file
		tls-session-cache-timeout tls-alt-cert-file tls-alt-key-file tls-alt-key-file-pass`,
	"They favor some clients when the server is full, and admit no other client.": `maxclients-reserved priority-subnets`,
	"A key that needs the passphrase stops the start.":                            `tls-key-file-pass tls-client-key-file-pass`,
	"They set an order, a name, or the default of a command's option.": `locale-collate hash-seed extended-redis-compatibility
		cluster-databases stream-idmp-duration stream-idmp-maxsize`,
}

func TestIgnoredDirectivesGuardNothing(t *testing.T) {
	ignored := slices.AppendSeq(modulePrefixes(), maps.Keys(foreignDirectives()))
	for _, d := range Directives() {
		if isModuleDirective(d.Name) {
			t.Errorf("a misspelled %s would be taken for the directive of a module", d.Name)
		}
		if d.Meaning == AcceptedWithNotice {
			ignored = append(ignored, d.Name)
		}
	}
	listed := strings.Fields(strings.Join(slices.Collect(maps.Values(harmlessDirectives)), " "))
	for _, s := range missingSafeguards() {
		listed = append(listed, s.name)
	}
	for _, name := range ignored {
		if !slices.Contains(listed, name) {
			t.Errorf("%s has no effect: add it to missingSafeguards, or to harmlessDirectives with a reason", name)
		}
	}
	for _, name := range listed {
		if !slices.Contains(ignored, name) && !isModuleDirective(name) {
			t.Errorf("%s is listed, but is not accepted without effect", name)
		}
	}
}

func TestMissingSafeguardsStopTheStart(t *testing.T) {
	const tls, allSuites = "tls-port 1\n", "TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256"
	isRefused := map[string]bool{
		"tls-ciphers ECDHE+AESGCM":                              false,
		tls + "tls-ciphers ECDHE+AESGCM":                        true,
		tls + "tls-ciphers HIGH:!SHA1":                          true,
		tls + "tls-ciphers DEFAULT:!MEDIUM":                     false,
		tls + "tls-protocols TLSv1.3\ntls-ciphers ECDHE+AESGCM": false,
		tls + "tls-ciphersuites TLS_AES_256_GCM_SHA384":         true,
		tls + "tls-ciphersuites " + allSuites:                   false,
		"appendfsync always":                                    false,
		"durability replicated":                                 false,
		"durability replicated\nappendfsync everysec":           false,
		"durability replicated\nappendfsync always":             true,
		"unixsocketgroup no-such-group":                         false,
		"unixsocket s\nunixsocketgroup no-such-group":           true,
		"preload-file rdb:/restore/dump.rdb":                    true,
		`preload-file ""`:                                       false,
		"tls-groups X25519":                                     false,
		tls + "tls-groups X25519":                               true,
		tls + "tls-expected-peer-name a":                        false,
		"tls-replication yes\ntls-expected-peer-name a":         true,
		"bf-error-rate 0.01":                                    false,
		"bf-error-rate 0.001":                                   true,
		"bf.bloom-fp-rate 0.001":                                true,
		"import-mode yes":                                       true,
		"import-mode yes\nimport-mode no":                       false,
	}
	if own, err := user.LookupGroupId(strconv.Itoa(os.Getegid())); err == nil {
		isRefused["unixsocket s\nunixsocketgroup "+own.Name] = false
	}
	for text, want := range isRefused {
		_, _, err := Load([]string{"-"}, strings.NewReader(text))
		lastLine := text[strings.LastIndex(text, "\n")+1:]
		if (err != nil) != want || want && !strings.Contains(err.Error(), lastLine) {
			t.Errorf("%q: %v", text, err)
		}
	}
	if err := loadNewFile(t, tls).Change([][2]string{{"tls-ciphers", "ECDHE+AESGCM"}}); err == nil {
		t.Error("CONFIG SET accepts a limit that has no effect")
	}
}
