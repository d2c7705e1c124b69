package robust

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	readAfterWriteRounds = 150
	// for a reply that takes a millisecond; if there are no writes, log time moves only every ten
	// seconds
	readAfterWriteMax = 5 * time.Second
)

// TestReadsAfterTheOnlyWrite: a client writes, and sends a read in another packet while the write
// is in flight. It gets an answer even if no other client writes.
func TestReadsAfterTheOnlyWrite(t *testing.T) {
	t.Parallel()
	srv := start(t, "")
	conn := raw(t, srv.Addr)
	replies := wire.New(conn)
	for round := range readAfterWriteRounds {
		behind := []string{bulk("GET", "k"), bulk("ECHO", "1"), bulk("NOSUCH"), bulk("MULTI") + bulk("GET", "k") + bulk("EXEC")}[round%4]
		conn.SetDeadline(time.Now().Add(readAfterWriteMax))
		for _, packet := range []string{bulk("SET", "k", "1"), behind} {
			send(conn, packet)
		}
		want := 2
		if round%4 == 3 {
			want = 4
		}
		for range want {
			if _, err := replies.Read(); err != nil {
				t.Fatalf("round %d, %q behind a SET: %v", round, behind, err)
			}
		}
	}
}
