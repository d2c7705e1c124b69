package etcd

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/manual"
)

var kubernetesBin = flag.String("kubernetes", "", "`directory` with kube-apiserver, kubectl and helm")

// apiServer is a kube-apiserver on the loopback interface, with a kubeconfig of its own.
type apiServer struct {
	*testing.T
	dir     string
	port    int
	running *process.Server
}

func newAPIServer(t *testing.T) *apiServer {
	if *kubernetesBin == "" {
		t.Skip("it needs the programs of Kubernetes: make kubernetes, make helm")
	}
	a := &apiServer{T: t, dir: t.TempDir(), port: must(process.FreePort())}
	key := x509.MarshalPKCS1PrivateKey(must(rsa.GenerateKey(rand.Reader, 2048)))
	token := rand.Text()
	for name, text := range map[string]string{
		"accounts.key": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: key})),
		"tokens.csv":   token + ",admin,admin,system:masters\n",
		"kubeconfig": fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
  clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: certs/apiserver.crt}}],
  users: [{name: admin, user: {token: %s}}], contexts: [{name: test, context: {cluster: test, user: admin}}]}`, local(a.port), token),
	} {
		must(0, os.WriteFile(filepath.Join(a.dir, name), []byte(text), 0o600))
	}
	return a
}

// start returns when the server is ready on the store at an address.
func (a *apiServer) start(store string) { a.startWith("--etcd-servers", "http://"+store) }

func (a *apiServer) startWith(args ...string) {
	a.running = must(process.Launch(filepath.Join(*kubernetesBin, "kube-apiserver")+` --bind-address 127.0.0.1 --secure-port {port}
		--advertise-address 127.0.0.1 --endpoint-reconciler-type none --cert-dir certs --token-auth-file tokens.csv
		--service-account-key-file accounts.key --service-account-signing-key-file accounts.key --service-account-issuer test
		--service-cluster-ip-range 10.96.0.0/16 --disable-admission-plugins ServiceAccount`, a.port, a.dir, args...))
	a.Cleanup(a.running.Kill)
	pace := time.Tick(500 * time.Millisecond) // kubectl takes CPU time that the server needs
	if err := process.Until(waitTimeout, func() error {
		if strings.Contains(a.running.Tail(), "Error: ") {
			a.Fatal(a.running.Tail())
		}
		<-pace
		_, err := a.attempt("", "kubectl", "get", "--raw", "/readyz")
		return err
	}); err != nil {
		a.Fatalf("%v\n%s", err, a.running.Tail())
	}
}

// attempt runs kubectl or helm.
func (a *apiServer) attempt(input, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(within(a.T), filepath.Join(*kubernetesBin, name),
		append([]string{"--kubeconfig", filepath.Join(a.dir, "kubeconfig")}, args...)...)
	var stderr strings.Builder
	cmd.Env, cmd.Stdin, cmd.Stderr = []string{"HOME=" + a.dir}, strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, &stderr)
	}
	return string(out) + stderr.String(), err
}

func (a *apiServer) run(input, name string, args ...string) string {
	a.Helper()
	out, err := a.attempt(input, name, args...)
	if err != nil {
		a.Fatal(err)
	}
	return out
}

// shell runs a command line with kubectl or helm, in the top folder of the source.
func (a *apiServer) shell(line string) {
	a.Helper()
	cmd := exec.CommandContext(within(a.T), "bash", "-c", line)
	cmd.Dir = "../../.."
	cmd.Env = []string{"HOME=" + a.dir, "KUBECONFIG=" + filepath.Join(a.dir, "kubeconfig"),
		"PATH=" + must(filepath.Abs(*kubernetesBin)) + ":" + os.Getenv("PATH")}
	if out, err := cmd.CombinedOutput(); err != nil {
		a.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// objects returns a line of JSON for each object. Leases are left out, because each start of the
// server renews its own.
func (a *apiServer) objects() []string {
	kinds := strings.Fields(a.run("", "kubectl", "api-resources", "--verbs", "list,create", "-o", "name"))
	kinds = slices.DeleteFunc(kinds, func(kind string) bool { return strings.HasPrefix(kind, "leases.") })
	out := a.run("", "kubectl", "get", strings.Join(kinds, ","), "-A", "-o", `jsonpath={range .items[*]}{@}{"\n"}{end}`)
	return slices.DeleteFunc(slices.Sorted(strings.Lines(out)), func(line string) bool { return line[0] != '{' })
}

// TestKubernetesMoves stops kube-apiserver on etcd and starts it on the imported data, and then
// moves it back. Each time it must see the same objects with the same resourceVersions.
func TestKubernetesMoves(t *testing.T) {
	a, source := newAPIServer(t), startEtcd(t)
	a.start(source)
	a.run("", "kubectl", "apply", "-f", "../../../dist/kubernetes/redoubt.yaml")
	a.run(`{apiVersion: v1, kind: Event, metadata: {name: with-a-lease}, involvedObject: {namespace: default}}`, "kubectl", "create", "-f",
		"-")
	change := func(round string) {
		a.run("", "kubectl", "create", "secret", "generic", round, "--from-literal", "key=value")
		a.run("", "kubectl", "label", "--overwrite", "statefulset", "redoubt", "round="+round)
		a.run("", "kubectl", "create", "configmap", "deleted")
		a.run("", "kubectl", "delete", "configmap", "deleted")
	}
	move := func(where string, to func() string) {
		before := a.objects()
		a.running.Kill()
		a.start(to())
		wantSame(t, "objects "+where, a.objects(), before)
		if len(before) < 20 || !strings.Contains(before[0], `"resourceVersion":"`) {
			t.Fatalf("the objects are %q", before)
		}
		t.Logf("%d objects are the same %s", len(before), where)
	}
	change("on-etcd")
	var address string
	move("after the import", func() string {
		dir := filepath.Join(t.TempDir(), "node")
		t.Log(mustRun(t, "import", "--from", saveSnapshot(t, source), "--dir", dir))
		address, _ = startRedoubtIn(t, dir)
		return address
	})
	change("on-redoubt")
	move("back on etcd", func() string { return moveBack(t, address) })
	change("on-etcd-again")
}

// TestKubernetesWithTLS starts three nodes and the API server as docs/etcd.md says. The API server
// must continue without the first node.
func TestKubernetesWithTLS(t *testing.T) {
	a, authority := newAPIServer(t), certs.NewAuthority(t)
	member, client := authority.Issue(t, "127.0.0.1"), authority.Issue(t, "127.0.0.1")
	replacements := []string{"ca.crt", authority.File, "apiserver.crt", client.CertFile, "apiserver.key", client.KeyFile,
		"\\\n", "", " ...", ""}
	var nodes []*process.Server
	var join []string
	for i := range 3 {
		port, etcdPort := process.MustPort(t), process.MustPort(t)
		configuration := manual.Example(t, "etcd.md", "bind 10.0.0.1", "10.0.0.1", "127.0.0.1", "6379", fmt.Sprint(port),
			"2379", fmt.Sprint(etcdPort), "/etc/redoubt/node.crt", member.CertFile, "/etc/redoubt/node.key", member.KeyFile,
			"/etc/redoubt/ca.crt", authority.File)
		dir := t.TempDir()
		must(0, os.WriteFile(filepath.Join(dir, "redoubt.conf"), []byte(configuration), 0o600))
		nodes = append(nodes, process.MustStart(t, program+" redoubt.conf", port, dir, join...))
		join = []string{"--join", nodes[0].Addr}
		replacements = append(replacements, fmt.Sprintf("10.0.0.%d:2379", i+1), local(etcdPort))
	}
	a.startWith(strings.Fields(manual.Example(t, "etcd.md", "kube-apiserver", replacements...))[1:]...)
	a.run("", "kubectl", "create", "configmap", "written")
	nodes[0].Kill()
	process.Eventually(t, func() error {
		_, err := a.attempt("", "kubectl", "label", "--overwrite", "configmap", "written", "after=failover")
		return err
	})
}
