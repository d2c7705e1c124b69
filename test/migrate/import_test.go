package migrate

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

// TestImportByHand brings an append-only file into a directory. A damaged file leaves nothing in
// the way of the next one.
func TestImportByHand(t *testing.T) {
	program, err := process.Build(t.TempDir())
	must(t, err)
	file, dir := filepath.Join(t.TempDir(), "old.aof"), filepath.Join(t.TempDir(), "data")
	bring := func(text, complaint string) {
		t.Helper()
		must(t, os.WriteFile(file, []byte(text), 0o600))
		out, err := exec.Command(program, "import", "--from", file, "--dir", dir).CombinedOutput()
		if (err == nil) != (complaint == "") || !strings.Contains(string(out), complaint) {
			t.Fatalf("%v, want %q:\n%s", err, complaint, out)
		}
	}
	bring("*1\r\n$x\r\n", "old.aof, at byte")
	var log []byte
	// the key was persisted before its deadline
	for _, line := range []string{"SELECT 0", "SET kept 1 PXAT 1000", "PERSIST kept", "SET over 1 PXAT 1000"} {
		log = wire.AppendCommand(log, strings.Fields(line)...)
	}
	bring(string(log), "")
	bring(string(log), "holds data already")

	port, err := process.FreePort()
	must(t, err)
	srv, err := process.Start(program+" --port {port} --dir {dir}", port, dir, waitMax)
	must(t, err)
	defer srv.Kill()
	c, err := wire.Dial(srv.Addr, waitMax)
	must(t, err)
	defer c.Close()
	r, err := c.Do("KEYS", "*")
	must(t, err)
	if r.String() != `["kept"]` {
		t.Errorf("there are %s", r)
	}
}
