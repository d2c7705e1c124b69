package backup

import (
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/link"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/manual"
)

// s3.sh sets these flags. Its server has the buckets backups and small.
var (
	plainAddress = flag.String("s3", "", "host:port of an S3 server")
	tlsAddress   = flag.String("s3-tls", "", "host:port at which it speaks TLS")
	caFile       = flag.String("s3-ca", "", "the certificate of its authority")
	adminShell   = flag.String("s3-shell", "", "the command line of its weed shell")
)

func needS3(t *testing.T) {
	if *plainAddress == "" {
		t.Skip("it needs an S3 server; `make s3` starts one")
	}
}

// startWithBucket returns a node whose backup has the key "writes".
func startWithBucket(t *testing.T, url string) *node {
	n := start(t, "", "--backup-url", url, "--backup-interval", "200ms")
	n.ask("INCR writes")
	n.awaitBackup()
	return n
}

// writeUntilAlarm writes until redoubt status gives a reason for the alarm BACKUP.
func (n *node) writeUntilAlarm(reason string) {
	n.t.Helper()
	must(n.t, process.Until(startMax, func() error {
		n.ask("INCR writes")
		if alarms := n.ask("RAFT ALARM LIST"); !strings.Contains(alarms, "BACKUP") || !strings.Contains(alarms, reason) {
			return fmt.Errorf("the alarms are %s, want BACKUP with %q", alarms, reason)
		}
		return nil
	}))
	status := run(n.t, "status", "--from", n.Addr)
	n.t.Log(strings.Join(strings.Split(status, "\n")[:2], "\n"))
	if !strings.Contains(status, "the continuous backup is failing") {
		n.t.Errorf("the status is %s", status)
	}
	if text := status + n.Tail(); strings.Contains(text, os.Getenv("AWS_SECRET_ACCESS_KEY")) {
		n.t.Errorf("the node shows the secret: %s", text)
	}
}

// checkCatchesUp checks that the backup gets all writes, without a gap.
func (n *node) checkCatchesUp(url string) {
	n.t.Helper()
	want := n.ask("GET writes")
	n.awaitBackup()
	n.Kill()
	run(n.t, "check", url)
	restoreFrom(n.t, url).want("GET writes", want)
}

func TestBucketWithTLS(t *testing.T) {
	needS3(t)
	url := "s3://backups/tls?endpoint=https://" + *tlsAddress
	distrusting := start(t, "", "--backup-url", url)
	distrusting.writeUntilAlarm("unknown authority")
	distrusting.Kill()
	refused(t, "unknown authority", "restore", "--list", "--from", url)

	t.Setenv("SSL_CERT_FILE", *caFile)
	startWithBucket(t, url).checkCatchesUp(url)
}

func TestBucketWithCredentialsFile(t *testing.T) {
	needS3(t)
	var replacements []string
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
		replacements = append(replacements, name+"=...", name+"="+os.Getenv(name))
		t.Setenv(name, "wrong")
	}
	file := filepath.Join(t.TempDir(), "credentials")
	must(t, os.WriteFile(file, []byte(manual.Example(t, "backups.md", "AWS_", replacements...)), 0o600))
	url := "s3://backups/file?endpoint=http://" + *plainAddress
	n := start(t, "", "--backup-url", url, "--backup-interval", "200ms", "--backup-credentials-file", file)
	n.ask("INCR writes")
	n.awaitBackup()
	n.Kill()
	restoreFrom(t, url, "--credentials-file", file).want("GET writes", `"1"`)
}

func TestBucketThatIsFull(t *testing.T) {
	needS3(t)
	t.Parallel()
	setQuota := func(megabytes int) {
		words := strings.Fields(*adminShell)
		shell := exec.Command(words[0], words[1:]...)
		shell.Stdin = strings.NewReader(fmt.Sprintf("s3.bucket.quota -name=small -op=set -sizeMB=%d\ns3.bucket.quota.enforce -apply\n",
			megabytes))
		out, err := shell.CombinedOutput()
		t.Logf("%s", out)
		must(t, err)
	}
	url := "s3://small?endpoint=http://" + *plainAddress
	n := startWithBucket(t, url)
	random := make([]byte, 3<<20)
	rand.Read(random)
	n.do("SET", "random", string(random))
	n.awaitBackup()
	must(t, process.Until(startMax, func() error { // the server learns the size of a bucket with a delay
		setQuota(1)
		if n.ask("INCR writes"); n.backupInfo("status") == "ok" {
			return errors.New("the bucket takes more than its quota")
		}
		return nil
	}))
	n.writeUntilAlarm("bucket small")
	setQuota(1000)
	n.checkCatchesUp(url)
}

func TestBucketThatIsSlow(t *testing.T) {
	needS3(t)
	t.Parallel()
	proxy, err := link.Listen(*plainAddress)
	must(t, err)
	defer proxy.Close()
	url := fmt.Sprint("s3://backups/slow?endpoint=http://127.0.0.1:", proxy.Port())
	n := startWithBucket(t, url)
	proxy.SetRoundTrip(25 * time.Second)
	n.writeUntilAlarm("the store is slow")
	proxy.SetRoundTrip(0)
	n.checkCatchesUp(url)
}

func TestBucketThatIsMissing(t *testing.T) {
	needS3(t)
	t.Parallel()
	start(t, "", "--backup-url", "s3://missing?endpoint=http://"+*plainAddress).writeUntilAlarm("does not exist")
}
