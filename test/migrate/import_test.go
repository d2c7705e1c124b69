package migrate

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestImportByHand brings an append-only file into a directory. A damaged file leaves nothing in
// the way of the next one.
func TestImportByHand(t *testing.T) {
	program := process.MustBuild(t)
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

	port := process.MustPort(t)
	srv := process.MustStart(t, program+" --port {port} --dir {dir}", port, dir)
	c := wire.MustDial(t, srv.Addr)
	defer c.Close()
	r, err := c.Do("KEYS", "*")
	must(t, err)
	if r.String() != `["kept"]` {
		t.Errorf("there are %s", r)
	}
}

// TestImportModuleCommands sends a running node what the modules of Redis 8 log.
func TestImportModuleCommands(t *testing.T) {
	program := process.MustBuild(t)
	srv := process.MustServe(t, program+" --port {port} --dir {dir} --ballast-size 0")
	var log []byte
	for _, line := range []string{
		"FT._CREATEIFNX books SCHEMA title TEXT", "FT._ALIASADDIFNX alias books", "HSET book title Emma",
		"FT.CREATE dropped SCHEMA n NUMERIC", "_FT._DROPINDEXIFX dropped _FORCEKEEPDOCS",
		"BF.RESERVE full 0.001 1 NONSCALING", "BF.ADD full a", "BF.ADD full refused",
		"JSON.SET doc $ [1]", "JSON.DEL doc $[0]", "RPUSH doc 1", "VADD vectors VALUES 2 1 0 a CAS",
	} {
		log = wire.AppendCommand(log, strings.Fields(line)...)
	}
	file := filepath.Join(t.TempDir(), "old.aof")
	must(t, os.WriteFile(file, log, 0o600))
	out, err := exec.Command(program, "import", "--from", file, "--to", srv.Addr).CombinedOutput()
	if want := `create them again with FT.CREATE: ["books"]`; err != nil || !strings.Contains(string(out), want) {
		t.Fatalf("%v, want %q:\n%s", err, want, out)
	}
	c := wire.MustDial(t, srv.Addr)
	defer c.Close()
	for _, line := range []string{"HLEN book", "BF.CARD full", "LLEN doc", "VCARD vectors"} {
		if r, err := c.Do(strings.Fields(line)...); err != nil || r.Int != 1 {
			t.Errorf("%s = %s, %v; want 1", line, r, err)
		}
	}
}
