package etcd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// These tests move data from etcd with redoubt import, and back with redoubt export.

// tool runs the program, and returns what it printed and whether it succeeded.
func tool(t *testing.T, args ...string) (string, bool) {
	out, err := exec.CommandContext(within(t), program, args...).CombinedOutput()
	return string(out), err == nil
}

func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	out, ok := tool(t, args...)
	if !ok {
		t.Fatalf("redoubt %s:\n%s", strings.Join(args, " "), out)
	}
	return out
}

func mustEtcdctl(t *testing.T, address string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if out, code := etcdctl(t, address, line); code != 0 {
			t.Fatalf("etcdctl %s:\n%s", line, out)
		}
	}
}

func saveSnapshot(t *testing.T, address string) string {
	file := filepath.Join(t.TempDir(), "snapshot.db")
	mustEtcdctl(t, address, "snapshot save "+file)
	return file
}

// moveBack exports a node, and returns the address of an etcd that was restored from the file.
func moveBack(t *testing.T, address string) string {
	file, dir := filepath.Join(t.TempDir(), "back.db"), filepath.Join(t.TempDir(), "etcd")
	mustRun(t, "export", "--from", "http://"+address, "--out", file)
	restorer := "etcdctl"
	if _, err := exec.LookPath("etcdutl"); err == nil { // etcd 3.6 has moved the command
		restorer = "etcdutl"
	}
	if out, err := exec.Command(restorer, "snapshot", "restore", file, "--data-dir", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return startEtcdIn(t, dir)
}

func describe(kv *mvccpb.KeyValue) string {
	return fmt.Sprintf("%q %x %d/%d/%d lease %x", kv.GetKey(), sha256.Sum256(kv.GetValue()), kv.GetCreateRevision(), kv.GetModRevision(),
		kv.GetVersion(), kv.GetLease())
}

// keysAt describes all keys at a revision, or the error.
func keysAt(ctx context.Context, c *clientv3.Client, rev int64) (lines []string) {
	r, err := c.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(rev))
	if err != nil {
		return []string{err.Error()}
	}
	for _, kv := range r.Kvs {
		lines = append(lines, describe(kv))
	}
	return lines
}

func eventsBetween(ctx context.Context, c *clientv3.Client, first, last int64) (lines []string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for r := range c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(first), clientv3.WithPrevKV()) {
		must(0, r.Err())
		for _, e := range r.Events {
			lines = append(lines, fmt.Sprint(e.Type, describe(e.Kv), " was ", describe(e.PrevKv)))
		}
		if r.Events[len(r.Events)-1].Kv.ModRevision >= last {
			break
		}
	}
	return lines
}

func leasesOf(ctx context.Context, c *clientv3.Client) (lines []string) {
	for _, lease := range must(c.Leases(ctx)).Leases {
		r := must(c.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys()))
		slices.SortFunc(r.Keys, bytes.Compare)
		lines = append(lines, fmt.Sprintf("%x %d %q", r.ID, r.GrantedTTL, r.Keys))
	}
	return slices.Sorted(slices.Values(lines))
}

func wantSame(t *testing.T, what string, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s:\n%.2000s\nwant\n%.2000s", what, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// writeHistory makes n revisions: puts with values of all sizes, transactions, deletions of ranges,
// and revoked leases. The last one is a deletion.
func writeHistory(ctx context.Context, c *clientv3.Client, n int) (newest int64) {
	r := rand.New(rand.NewPCG(1, 2))
	leases := []clientv3.LeaseID{0, 0, must(c.Grant(ctx, 500)).ID, must(c.Grant(ctx, 600)).ID}
	must(c.Grant(ctx, 700))
	put := func(group int) clientv3.Op {
		value := strings.Repeat(string(rune('a'+r.IntN(26))), []int{0, 1, 9, 100, 5000, 20_000}[r.IntN(6)])
		return clientv3.OpPut(fmt.Sprintf("%d/\xff %d", group, r.IntN(6)), value, clientv3.WithLease(leases[r.IntN(len(leases))]))
	}
	for range n {
		switch r.IntN(12) {
		case 0:
			must(c.Delete(ctx, fmt.Sprint(r.IntN(3)), clientv3.WithPrefix()))
		case 1:
			must(c.Revoke(ctx, leases[2]))
			leases[2] = must(c.Grant(ctx, 500)).ID
		case 2, 3, 4:
			must(c.Txn(ctx).Then(put(2), put(0), put(1)).Commit())
		default:
			must(c.Do(ctx, put(r.IntN(3))))
		}
	}
	must(c.Put(ctx, "last", ""))
	return must(c.Delete(ctx, "last")).Header.Revision
}

func TestMoveFromEtcdAndBack(t *testing.T) {
	t.Parallel()
	ctx, source := within(t), startEtcd(t)
	etcd := dial(t, source)
	newest := writeHistory(ctx, etcd, 80)
	compacted := newest / 2
	must(etcd.Compact(ctx, compacted))
	compare := func(who, address string) {
		c := dial(t, address)
		if got := must(c.Get(ctx, "last")).Header.Revision; got != newest {
			t.Fatalf("%s is at revision %d, want %d", who, got, newest)
		}
		for rev := compacted - 1; rev <= newest+1; rev++ {
			wantSame(t, fmt.Sprint(who, ", revision ", rev), keysAt(ctx, c, rev), keysAt(ctx, etcd, rev))
		}
		wantSame(t, who+", events", eventsBetween(ctx, c, compacted+1, newest), eventsBetween(ctx, etcd, compacted+1, newest))
		wantSame(t, who+", leases", leasesOf(ctx, c), leasesOf(ctx, etcd))
	}

	dir := filepath.Join(t.TempDir(), "node")
	mustRun(t, "import", "--from", saveSnapshot(t, source), "--dir", dir)
	address, node := startRedoubtIn(t, dir)
	compare("the imported node", address)
	for _, c := range []*clientv3.Client{etcd, dial(t, address)} {
		for _, kv := range must(c.Get(ctx, "0/", clientv3.WithPrefix())).Kvs {
			must(c.Put(ctx, string(kv.Key), "after the import"))
		}
		newest = must(c.Put(ctx, "new", "key")).Header.Revision
	}
	node.Kill()
	address, node = startRedoubtIn(t, dir)
	compare("the node after writes and a crash", address)
	second := startRedoubt(t, "--join", node.Addr)
	process.Eventually(t, func() error { _, err := dial(t, second).Get(ctx, "ready"); return err })
	compare("a member that has joined", second)

	back := dial(t, moveBack(t, second))
	wantSame(t, "back in etcd", keysAt(ctx, back, 0), keysAt(ctx, etcd, 0))
	wantSame(t, "leases back in etcd", leasesOf(ctx, back), leasesOf(ctx, etcd))
	if r := <-back.Watch(ctx, "new", clientv3.WithRev(newest)); r.CompactRevision != newest+1 {
		t.Errorf("a watch that could miss a deletion got %+v", r)
	}
	events := back.Watch(ctx, "new", clientv3.WithRev(newest+1))
	must(back.Put(ctx, "new", "again"))
	if kv := (<-events).Events[0].Kv; kv.ModRevision != newest+2 || kv.CreateRevision != newest || kv.Version != 2 {
		t.Errorf("the first write after revision %d gave %v", newest, kv)
	}
}

// TestImportedLock: a lock survives the import from a running etcd. Its holder can renew it, and it
// is released when the holder has died.
func TestImportedLock(t *testing.T) {
	t.Parallel()
	ctx, source, dir := within(t), startEtcd(t), filepath.Join(t.TempDir(), "node")
	holder := must(concurrency.NewSession(dial(t, source), concurrency.WithTTL(8)))
	must(0, concurrency.NewMutex(holder, "lock").Lock(ctx))
	if out := mustRun(t, "import", "--from", "http://"+source, "--dir", dir); strings.Contains(out, "Warning") {
		t.Error(out)
	}
	holder.Orphan()
	address, _ := startRedoubtIn(t, dir)
	must(dial(t, address).KeepAliveOnce(ctx, holder.Lease()))
	next := concurrency.NewMutex(session(t, address), "lock")
	if err := next.TryLock(ctx); err != concurrency.ErrLocked {
		t.Fatalf("TryLock of the imported lock: %v", err)
	}
	must(0, next.Lock(ctx))
}

func TestImportedUsers(t *testing.T) {
	t.Parallel()
	ctx, source, dir := within(t), startEtcd(t), filepath.Join(t.TempDir(), "node")
	etcd := dial(t, source)
	must(etcd.RoleAdd(ctx, "root"))
	must(etcd.RoleAdd(ctx, "app"))
	for _, p := range []struct {
		key, end string
		access   clientv3.PermissionType
	}{{"/app/", "/app0", 0}, {"/app/my own/", "/app/my own0", 1}, {"/one", "", 2}, {"m", "p", 2}, {"z*", "z+", 2}} {
		must(etcd.RoleGrantPermission(ctx, "app", p.key, p.end, p.access))
	}
	for user, role := range map[string]string{"root": "root", "app": "app", "forgotten": "app", "two words": "app"} {
		must(etcd.UserAdd(ctx, user, "secret of "+user))
		must(etcd.UserGrantRole(ctx, user, role))
	}
	file := filepath.Join(t.TempDir(), "snapshot.db")
	must(etcd.AuthEnable(ctx))
	passwords := filepath.Join(t.TempDir(), "passwords")
	args := []string{"import", "--from", "http://" + source, "--dir", dir, "--user", "root", "--pass", "secret of root", "--passwords",
		passwords}
	must(0, os.WriteFile(passwords, []byte("app:wrong\n"), 0o600))
	wantRefused(t, dir, `user "app" is not the one`, args...)
	if out, err := exec.Command("etcdctl", "--endpoints", source, "--user", "root:secret of root", "snapshot", "save", file).
		CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	wantRefused(t, dir, "give --user", "import", "--from", "http://"+source, "--dir", dir)
	wantRefused(t, dir, "give --passwords", "import", "--from", file, "--dir", dir)
	mustRun(t, "import", "--from", file, "--dir", filepath.Join(t.TempDir(), "node"), "--user", "root", "--pass", "secret of root")
	must(0, os.WriteFile(passwords, []byte("app:secret of app\r\n"), 0o600))
	out := mustRun(t, args...)
	for _, want := range []string{
		`"app" loses the range from "m" to "p"`, `"forgotten" cannot log in`, `"z*" only one by one`, `"two words" is not imported`,
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the report lacks %s:\n%s", want, out)
		}
	}

	address, _ := startRedoubtIn(t, dir)
	if _, err := dial(t, address).Get(ctx, "/one"); err != rpctypes.ErrUserEmpty {
		t.Errorf("without a login: %v", err)
	}
	login := func(address, user string) (*clientv3.Client, error) {
		return clientv3.New(clientv3.Config{
			Endpoints: []string{address}, Username: user, Password: "secret of " + user, Logger: zap.NewNop(),
		})
	}
	if _, err := login(address, "forgotten"); err != rpctypes.ErrAuthFailed {
		t.Errorf("a user without a password: %v", err)
	}
	outcomes := func(address, user string) (lines []string) {
		c := must(login(address, user))
		defer c.Close()
		for _, key := range []string{"/app/", "/apple", "/app/x", "/app/my own/x", "/one", "/one2", "zz"} {
			for i, op := range []clientv3.Op{clientv3.OpGet(key), clientv3.OpGet(key, clientv3.WithPrefix()), clientv3.OpPut(key, ""),
				clientv3.OpPut(key, "", clientv3.WithPrevKV()), clientv3.OpDelete(key)} {
				_, err := c.Do(ctx, op)
				lines = append(lines, fmt.Sprint(key, " ", i, " ", err))
			}
		}
		return lines
	}
	for _, user := range []string{"root", "app"} {
		wantSame(t, "permissions of "+user, outcomes(address, user), outcomes(source, user))
	}
	c := must(login(address, "app"))
	defer c.Close()
	must(invoke(ctx, c, "/v3lockpb.Lock/Lock", "/app/my own/lock"))
	if _, err := invoke(ctx, c, "/v3lockpb.Lock/Lock", "/app/lock"); rpctypes.Error(err) != rpctypes.ErrPermissionDenied {
		t.Errorf("a lock among keys that the user may only read: %v", err)
	}
}

// wantRefused checks that a tool fails with a message, and has not created a path.
func wantRefused(t *testing.T, path, message string, args ...string) {
	t.Helper()
	if out, ok := tool(t, args...); ok || !strings.Contains(out, message) || strings.Contains(out, "goroutine") {
		t.Errorf("redoubt %s printed %q, want a failure with %q", strings.Join(args, " "), out, message)
	}
	if left := must(filepath.Glob(path + "*")); len(left) > 0 {
		t.Fatalf("redoubt %s has left %s", strings.Join(args, " "), left)
	}
}

func TestDamagedSnapshots(t *testing.T) {
	t.Parallel()
	source := startEtcd(t)
	writeHistory(within(t), dial(t, source), 20)
	good := must(os.ReadFile(saveSnapshot(t, source)))
	body := good[:len(good)-sha256.Size]
	withChecksum := func(b []byte) []byte {
		sum := sha256.Sum256(b)
		return slices.Concat(b, sum[:])
	}
	flipped := bytes.Clone(good)
	flipped[len(good)/2] ^= 1
	metaPages := 2 * os.Getpagesize()
	dir, file := filepath.Join(t.TempDir(), "new"), filepath.Join(t.TempDir(), "snapshot.db")
	for _, content := range [][]byte{
		nil, good[:10], good[:len(good)-1], good[:metaPages], good[:metaPages+sha256.Size], body, flipped, make([]byte, len(good)),
		withChecksum(body[:metaPages]),
		withChecksum(slices.Concat(body[:metaPages], bytes.Repeat([]byte{0xaa}, len(body)-metaPages))),
	} {
		must(0, os.WriteFile(file, content, 0o600))
		wantRefused(t, dir, "not a complete snapshot of etcd", "import", "--from", file, "--dir", filepath.Join(dir, "node"))
	}
	wantRefused(t, dir, "needs --dir", "import", "--from", file, "--to", source)
}
