package restarts

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const haproxyConnsMax = 400

// haproxyForRedis has the addresses of dist/haproxy.cfg. Only a master accepts writes, so clients
// must be disconnected when that changes.
const haproxyForRedis = `listen redis
    bind 127.0.0.1:6380
    timeout connect 1s
    timeout client 1h
    timeout server 1h
    option redispatch 1
    option tcp-check
    tcp-check send "INFO replication\r\n"
    tcp-check expect string role:master
    timeout check 1300ms
    default-server check inter 500ms fall 1 rise 1 on-marked-down shutdown-sessions
    option srvtcpka
    srvtcpka-idle 5s
    srvtcpka-intvl 1s
    srvtcpka-cnt 10
    server n1 10.0.0.1:6379
    server n2 10.0.0.2:6379
    server n3 10.0.0.3:6379
`

func (d *deployment) startHAProxy() (address string) {
	example := haproxyForRedis
	if !d.isRedis {
		example = readExample(d.t, "haproxy.cfg")
	}
	changes := []string{"6389", fmt.Sprint(process.MustPort(d.t))}
	for i, m := range d.machines {
		old, server := fmt.Sprintf("10.0.0.%d:6379", i+1), m.address(m.port)
		changes = append(changes, old+" port 9121", fmt.Sprint(server, " port ", m.metricsPort), old, server)
	}
	command := fmt.Sprint(need.Program(d.t, "haproxy"), " -db -f haproxy.cfg -n ", haproxyConnsMax)
	return d.startProxy("haproxy.cfg", example, changes, command)
}

func (d *deployment) startNginx() (address string) {
	const preamble = "load_module /usr/lib/nginx/modules/ngx_stream_module.so;\n" +
		"daemon off; master_process off; pid nginx.pid; error_log stderr; events {}\n"
	var changes []string
	for i, m := range d.machines {
		changes = append(changes, fmt.Sprintf("10.0.0.%d:6379", i+1), m.address(m.port))
	}
	example := preamble + readExample(d.t, "nginx.conf")
	return d.startProxy("nginx.conf", example, changes, need.Program(d.t, "nginx")+" -e stderr -p {dir} -c nginx.conf")
}

func readExample(t *testing.T, file string) string {
	text, err := os.ReadFile("../../../dist/" + file)
	check(t, err)
	return string(text)
}

// startProxy runs a command on a file with the example. changes are pairs of an old and a new text.
func (d *deployment) startProxy(file, example string, changes []string, command string) (address string) {
	proxy := &machine{host: "127.0.0.1", port: process.MustPort(d.t), dir: d.t.TempDir()}
	config := strings.NewReplacer(append(changes, "127.0.0.1:6380", proxy.address(proxy.port))...).Replace(example)
	if strings.Contains(config, "10.0.0.") {
		d.t.Fatalf("an address of the example was not replaced:\n%s", config)
	}
	check(d.t, os.WriteFile(filepath.Join(proxy.dir, file), []byte(config), 0o600))
	proxy.launch(d.t, command)
	process.Await(d.t, file+" serves", func() bool { return proxy.ask(proxy.port, "SET probe 1").Text == "OK" })
	return proxy.address(proxy.port)
}

// startService translates one address to that of a random member that is ready, as kube-proxy does.
// A connection stays with its member. A machine without power remains a target, because it cannot
// report on its pod, and Kubernetes takes longer than any fault here to give up on it.
func (d *deployment) startService() (address string) {
	const failedProbesMax = 2
	nft, first := need.Program(d.t, "nft"), d.machines[0]
	prober, failedProbes := http.Client{Timeout: 2 * time.Second}, make([]int, len(d.machines))
	var mu sync.Mutex
	var rules string
	update := func() {
		var targets []string
		for i, m := range d.machines {
			if failedProbes[i] < failedProbesMax {
				targets = append(targets, fmt.Sprintf("%d : %s . %d", len(targets), m.host, m.port))
			}
		}
		next := fmt.Sprintf("table ip %s { chain o { type nat hook output priority -100; }; }; flush table ip %[1]s; "+
			"add rule ip %[1]s o ip daddr %s meta l4proto tcp dnat ip to numgen random mod %d map { %s }",
			first.bridge, first.hostAt(100), len(targets), strings.Join(targets, ", "))
		if len(targets) == 0 || next == rules {
			return
		}
		if out, err := exec.Command(nft, next).CombinedOutput(); err != nil {
			d.t.Errorf("nft %s: %v\n%s", next, err, out)
		}
		rules = next
	}
	update()
	d.t.Cleanup(func() { run(d.t, nft, "delete table ip "+first.bridge) })
	for i, m := range d.machines {
		every(d.t, time.Second, func() {
			reply, err := prober.Get("http://" + m.address(m.metricsPort) + "/readyz")
			mu.Lock()
			defer mu.Unlock()
			if err == nil && reply.Body.Close() == nil && reply.StatusCode == http.StatusOK {
				failedProbes[i] = 0
			} else if !m.isOff.Load() {
				failedProbes[i]++
			}
			update()
		})
	}
	return first.hostAt(100) + ":6379"
}
