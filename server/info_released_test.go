package server

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// Each line has a section of INFO, and fields that a new node of 0.6.0 shows in it.
//
//go:embed testdata/info_fields.txt
var releasedInfoFields string

func TestInfoKeepsReleasedFields(t *testing.T) {
	t.Parallel()
	c := talk.Dial(t, startNode(t).addr())
	for line := range strings.Lines(releasedInfoFields) {
		section, fields, _ := strings.Cut(line, " ")
		if err := hasFields(c, "INFO "+section, fields); err != nil {
			t.Error(err)
		}
	}
	stats := strings.Fields(talk.Plain(c.MustDo(t, "MEMORY", "STATS")))
	for field := range strings.FieldsSeq(`peak.allocated total.allocated startup.allocated replication.backlog clients.slaves
		clients.normal cluster.links aof.buffer lua.caches functions.caches overhead.total keys.count keys.bytes-per-key dataset.bytes
		bounded.bytes past.bytes dataset.percentage peak.percentage allocator.allocated allocator.active allocator.resident fragmentation
		fragmentation.bytes index.bytes history.bytes engine.bytes slack.bytes raft.log.bytes go.heap.bytes`) {
		if !slices.Contains(stats, field) {
			t.Errorf("MEMORY STATS lacks %s", field)
		}
	}
}

func TestOtherRolesKeepReleasedFields(t *testing.T) {
	t.Parallel()
	const (
		ofReplica = `role master_host master_port master_link_status master_last_io_seconds_ago master_sync_in_progress
			slave_read_repl_offset slave_repl_offset slave_priority slave_read_only replica_announced master_replid master_replid2
			master_repl_offset`
		ofCluster = `cluster_state cluster_slots_assigned cluster_slots_ok cluster_slots_pfail cluster_slots_fail cluster_known_nodes
			cluster_size cluster_current_epoch cluster_my_epoch total_cluster_links_buffer_limit_exceeded`
	)
	want := func(c *talk.Client, command, fields string) {
		t.Helper()
		if err := hasFields(c, command, fields); err != nil {
			t.Error(err)
		}
	}
	leader := startNode(t)
	learner := talk.Dial(t, startNode(t, "--join", leader.addr(), "--join-as", "learner", "--cluster-enabled", "yes").addr())
	want(learner, "INFO replication", ofReplica)
	want(learner, "CLUSTER INFO", ofCluster+" cluster_stats_messages_sent cluster_stats_messages_received")
	want(talk.Dial(t, leader.addr()), "INFO replication", "slave0")

	c := talk.Dial(t, startNode(t).addr())
	want(c, "CLUSTER INFO", ofCluster+" cluster_enabled")
	c.Want(fmt.Sprint("REPLICAOF 127.0.0.1 ", process.MustPort(t)), "OK")
	process.Eventually(t, func() error { return hasFields(c, "INFO replication", "master_link_error") })
	c.Want("REPLICAOF "+strings.Replace(leader.addr(), ":", " ", 1), "OK")
	process.Await(t, "the link is up", func() bool { return strings.Contains(c.Run("INFO replication"), "master_link_status:up") })
	want(c, "INFO replication", ofReplica+" master_lag_msec")
}

func hasFields(c *talk.Client, command, fields string) error {
	reply, err := c.Do(strings.Fields(command)...)
	for field := range strings.FieldsSeq(fields) {
		if err == nil && !strings.Contains("\n"+reply.Text, "\n"+field+":") {
			err = fmt.Errorf("%s lacks %s", command, field)
		}
	}
	return err
}
