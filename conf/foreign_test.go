package conf

import (
	"strings"
	"testing"
)

func TestDirectivesOfValkey(t *testing.T) {
	for line := range strings.SplitSeq("repl-compression lz4|repl-throttling-enabled yes|rdbcompression zstd|rdbcompression LZ4|"+
		"forkless-infrastructure-enabled yes|forkless-policy prefer-forkless|cluster-replica-no-failover if-empty|"+
		"cluster-replica-priority 1|maxmemory-scripts 1mb|hotkeys-top-k 9|hotkeys-sampling-percentage 9|hotkeys-window-seconds 9|"+
		"priority-subnets 10.0.0.0/8 ::1/128|maxclients-reserved 9|priority-preemptive-poll-interval-us 9|tls-alt-cert-file f|"+
		"tls-alt-key-file f|tls-alt-key-file-pass p|lua-enable-insecure-api yes|cluster-message-gossip-perc 9", "|") {
		if _, notices, err := Load([]string{"-"}, strings.NewReader(line)); err != nil || !strings.Contains(notices[0].Text, "no effect") {
			t.Errorf("%s: %v, with the notices %v", line, err, notices)
		}
	}
	for line, want := range map[string]string{"role readers ~* +@read": "roles", "rdbcompression lz5": "'yes' or 'no'"} {
		if _, _, err := Load([]string{"-"}, strings.NewReader(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", line, err)
		}
	}
}
