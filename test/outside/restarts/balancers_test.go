package restarts

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const haproxyCheckForRedis = `option tcp-check
    tcp-check send "INFO replication\r\n"
    tcp-check expect string role:master`

func (d *deployment) startHAProxy() (address string) {
	var changes []string
	if d.isRedis { // only its master accepts writes, so clients must be disconnected when that changes
		changes = []string{"option httpchk GET /readyz?exclude=brief", haproxyCheckForRedis, "http-check", "# http-check",
			"inter 1s fastinter 500ms fall 4", "inter 500ms fall 1", " send-proxy-v2\n", "\n"}
	}
	for i, m := range d.machines {
		server := m.address(m.port)
		if !d.isRedis {
			server += fmt.Sprint(" port ", m.metricsPort)
		}
		changes = append(changes, fmt.Sprintf("10.0.0.%d:6379 port 9121", i+1), server)
	}
	return d.startProxy("haproxy.cfg", "", changes, need.Program(d.t, "haproxy")+" -db -n 400 -f haproxy.cfg")
}

func (d *deployment) startNginx() (address string) {
	const preamble = "load_module /usr/lib/nginx/modules/ngx_stream_module.so;\n" +
		"daemon off; master_process off; pid nginx.pid; error_log stderr; events {}\n"
	var changes []string
	for i, m := range d.machines {
		changes = append(changes, fmt.Sprintf("10.0.0.%d:6379", i+1), m.address(m.port))
	}
	return d.startProxy("nginx.conf", preamble, changes, need.Program(d.t, "nginx")+" -e stderr -p {dir} -c nginx.conf")
}

// startProxy runs a command on a file of dist. changes are pairs of an old and a new text.
func (d *deployment) startProxy(file, preamble string, changes []string, command string) (address string) {
	proxy := &machine{host: "127.0.0.1", port: process.MustPort(d.t), dir: d.t.TempDir()}
	example, err := os.ReadFile("../../../dist/" + file)
	check(d.t, err)
	config := strings.NewReplacer(append(changes, "127.0.0.1:6380", proxy.address(proxy.port))...).Replace(string(example))
	if strings.Contains(config, "10.0.0.") {
		d.t.Fatalf("an address of the example was not replaced:\n%s", config)
	}
	check(d.t, os.WriteFile(filepath.Join(proxy.dir, file), []byte(preamble+config), 0o600))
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
