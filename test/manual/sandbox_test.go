package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/corpus"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const (
	timeout       = time.Minute            // for things that take a moment on an idle machine
	buildTimeout  = 10 * time.Minute       // for go and npm, whose caches may be empty
	retryInterval = 200 * time.Millisecond // each attempt starts several processes

	// hosts are the machines that examples may name.
	hosts = `127\.0\.0\.1|localhost|10\.0\.\d\.\d|OLD|NEW|old-\w+`

	// programs are those that a machine may lack.
	programs = `redis-[a-z-]+|etcd|etcdctl|curl|jq|promtool|age-keygen|ssh|npm|node`
)

var (
	// address matches a host with a port, a port, or a host.
	address     = regexp.MustCompile(`\b(` + hosts + `|new)([: ])(\d{4})\b|(-p |\bport )(\d{4})\b|\b(?:` + hosts + `)\b`)
	bindOption  = regexp.MustCompile(`bind (10\.[\d.]+)( 127\.0\.0\.1)?`)
	bucket      = regexp.MustCompile(`s3://\S+`)
	systemPath  = regexp.MustCompile(`([ \[])/(etc|var|mnt)/`)
	destination = regexp.MustCompile(`https?://[\w.-]+|[\w.-]*[a-z][\w.-]*:\d{4,5}\b|\b\d+(\.\d+){3}\b`)

	// knownCommand keeps a new example from running a program that the sandbox does not redirect.
	knownCommand = regexp.MustCompile(
		`^(\w+=\S+ )?(\./)?(` + programs + `|redoubt|etcdutl|go (build|run|tool)|python3|cat|cp|head|grep|printf|sleep|for|kill|rm)( |$)`)
	serverCommand    = regexp.MustCompile(`^((?:\w+=\w+ )?(?:\./)?redoubt|redis-server)($| (?:[-/]|dist/)(?s:.*))`)
	installedProgram = regexp.MustCompile(`(?:^|[ (])(` + programs + `) `)
)

// sandbox stands for the machines of a page: a folder, loopback ports, and the servers on them.
type sandbox struct {
	t            *testing.T
	dir          string
	ports        map[string]string // by the address on the page
	replacements []string          // pairs of old and new text
	servers      []*process.Server // those that became ready, and that no step has stopped
	forming      []*process.Server // wait for the rest of their initial-cluster
	interrupts   []func()          // each ends a background process
	client       *corpus.Client    // nil before the first request
}

func newSandbox(t *testing.T) *sandbox {
	dir, err := os.MkdirTemp(filepath.Dir(program), "sandbox") // removed with the program
	must(t, err)
	s := &sandbox{t: t, dir: dir, ports: map[string]string{}}
	for _, folder := range []string{"bucket", "etc/redoubt", "var/lib"} {
		must(t, os.MkdirAll(filepath.Join(dir, folder), 0o700))
	}
	must(t, os.Symlink(program, filepath.Join(dir, "redoubt")))
	s.write("log", "")
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("background processes:\n%s", readFile(t, dir+"/log"))
		}
	})
	return s
}

// port returns the loopback port that stands for an address. The reader works on 10.0.0.1.
func (s *sandbox) port(host, port string) string {
	if slices.Contains([]string{"127.0.0.1", "localhost", "10.0.0.1", "new", "NEW"}, host) {
		host = ""
	}
	key := host + ":" + port
	if s.ports[key] == "" {
		free, err := process.FreePort()
		must(s.t, err)
		s.ports[key] = strconv.Itoa(free)
	}
	return s.ports[key]
}

// localize maps the addresses and paths of a text into the sandbox. Machines differ only in their
// ports here, so a host without a port becomes its client port: "-h 10.0.0.2" is "-p 20417".
func (s *sandbox) localize(text string) string {
	text = bindOption.ReplaceAllString(text, "bind 127.0.0.1")
	text = address.ReplaceAllStringFunc(text, func(found string) string {
		switch m := address.FindStringSubmatch(found); {
		case m[1] != "":
			return "127.0.0.1" + m[2] + s.port(m[1], m[3])
		case m[4] != "":
			return m[4] + s.port("", m[5])
		case found == "127.0.0.1":
			return found
		}
		return s.port(found, "6379")
	})
	text = strings.ReplaceAll(text, " -h ", " -p ")
	text = systemPath.ReplaceAllString(text, "${1}"+s.dir+"/$2/")
	return bucket.ReplaceAllString(text, s.dir+"/bucket")
}

func (s *sandbox) request(line string) (string, error) {
	args, err := conf.SplitArgs(line)
	if err != nil {
		return "", err
	}
	if s.client == nil {
		s.client, err = corpus.Dial("tcp", s.localize("127.0.0.1:6379"))
		must(s.t, err)
		s.t.Cleanup(func() { s.client.Close() })
	}
	return s.client.Do(args)
}

// shell runs a command to its end, or a server until it is ready. With background it does not wait.
func (s *sandbox) shell(command string, background bool) (string, error) {
	if !knownCommand.MatchString(command) {
		return "", fmt.Errorf("unknown program in %q: add it to knownCommand, or the example to exceptions", command)
	}
	for _, m := range installedProgram.FindAllStringSubmatch(command, -1) {
		need.Program(s.t, m[1])
	}
	command = strings.TrimSuffix(command, " &")
	isServer := serverCommand.MatchString(command)
	command = s.localize(withDefaults(command))
	for _, to := range destination.FindAllString(command, -1) {
		if strings.TrimPrefix(to, "http://") != "127.0.0.1" {
			return "", fmt.Errorf("%s is outside the sandbox: add it to hosts", to)
		}
	}
	if args, ok := strings.CutPrefix(command, "python3 "); ok {
		command = need.Python(s.t, "redis") + " " + args
	}
	args := []string{"PATH=" + s.dir + ":" + os.Getenv("PATH"), "SOURCE=" + sourceRoot(s.t), "PPROF_TMPDIR=" + s.dir,
		s.localize("ETCDCTL_ENDPOINTS=127.0.0.1:2379"), "ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m",
		need.Program(s.t, "bash"), "-o", "pipefail", "-c"}
	// Only the build tools get the user's environment, with its caches, proxies and credentials.
	limit := buildTimeout
	if !strings.HasPrefix(command, "go ") && !strings.HasPrefix(command, "npm ") {
		args = append([]string{"-i", "HOME=" + s.dir}, args...)
		limit = timeout
	}
	switch {
	case background:
		return "", s.launch(append(args, command))
	case isServer:
		return "", s.serve(append(args, "exec env "+command))
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	output, err := s.command(ctx, append(args, command)).CombinedOutput()
	return string(output), err
}

// command returns a call of env that is killed, with its children, when the context ends.
func (s *sandbox) command(ctx context.Context, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "env", args...)
	cmd.Dir = s.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// withDefaults spells out the addresses that a command uses by default, so that they are mapped
// too. It also makes clients print as on a terminal, and fail on errors.
func withDefaults(command string) string {
	if m := serverCommand.FindStringSubmatch(command); m != nil {
		if m[1] == "redis-server" {
			return m[1] + " --port 6379 --bind 127.0.0.1 --repl-diskless-sync-delay 0" + m[2]
		}
		port := "6379"
		if bind := bindOption.FindStringSubmatch(command); bind != nil {
			port = bind[1]
		}
		return m[1] + " --defaults --port " + port + " --ballast-size 0 --write-timeout 30000 --" + m[2]
	}
	if !strings.Contains(command, "--from") {
		command = strings.ReplaceAll(command, "redoubt status", "redoubt status --from 127.0.0.1:6379")
	}
	format := "--no-raw "
	if strings.Contains(command, " | ") || strings.Contains(command, "$(") {
		format = "-e "
	}
	return strings.NewReplacer("redis-cli ", "redis-cli --no-auth-warning -p 6379 "+format, "curl ", "curl -fsS ").Replace(command)
}

// launch starts a background process. Its output is appended to the file log.
func (s *sandbox) launch(args []string) error {
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_WRONLY|os.O_APPEND, 0)
	must(s.t, err)
	defer log.Close()
	ctx, cancel := context.WithCancel(s.t.Context())
	cmd := s.command(ctx, args)
	cmd.Stdout, cmd.Stderr = log, log
	interrupt := func() {
		cancel()
		cmd.Wait()
	}
	s.interrupts = append(s.interrupts, interrupt)
	s.t.Cleanup(interrupt)
	return cmd.Start()
}

// serve starts a server, and waits until it is ready. Those of an initial-cluster become ready
// together.
func (s *sandbox) serve(args []string) error {
	server, err := process.Launch("env", 0, s.dir, args...)
	must(s.t, err)
	s.t.Cleanup(func() {
		server.Kill()
		if s.t.Failed() {
			s.t.Logf("%s\n%s", args[len(args)-1], server.Tail())
		}
	})
	starting := append(s.forming, server)
	if _, list, _ := strings.Cut(args[len(args)-1], "--initial-cluster "); len(starting) <= strings.Count(list, ",") {
		s.forming = starting
		return nil
	}
	s.forming = nil
	for _, server := range starting {
		if err := server.WaitReady(timeout); err != nil {
			return err
		}
	}
	s.servers = append(s.servers, starting...)
	return nil
}

func (s *sandbox) write(name, text string) {
	must(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

func (s *sandbox) writeCertificates() {
	node := certs.NewAuthority(s.t).Issue(s.t, "127.0.0.1")
	for name, file := range map[string]string{"node.crt": node.CertFile, "node.key": node.KeyFile, "ca.crt": node.By.File} {
		s.write("etc/redoubt/"+name, readFile(s.t, file))
	}
}
