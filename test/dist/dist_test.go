package dist

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
	"go.yaml.in/yaml/v3"
)

const readyMax = time.Minute

// localNode is one node of a manifest, as the test runs it. Its names and ports are replaced by
// ports of the loopback interface.
type localNode struct {
	port, metrics, sentinel int
	dir                     string
	args                    []string
	server                  *process.Server
}

// newLocalNodes finds ports and folders for nodes.
func newLocalNodes(t *testing.T, n int) []*localNode {
	t.Helper()
	var all []*localNode
	for range n {
		port := process.MustPort(t)
		metrics := process.MustPort(t)
		all = append(all, &localNode{port: port, metrics: metrics, sentinel: process.MustPort(t), dir: t.TempDir()})
	}
	return all
}

// local sets a node's arguments, with the manifest's addresses, folders and ports replaced by the
// node's own. host returns the name of node i.
func (p *localNode) local(all []*localNode, args []string, host func(i int) string, replace ...string) {
	pairs := append(replace, "/data", p.dir, "9121", strconv.Itoa(p.metrics), "26379", strconv.Itoa(p.sentinel))
	for i, other := range all {
		pairs = append(pairs, host(i)+":6379", fmt.Sprintf("127.0.0.1:%d", other.port))
	}
	for i := range all {
		pairs = append(pairs, host(i), "127.0.0.1")
	}
	r := strings.NewReplacer(pairs...)
	for _, a := range args {
		if a == "-::*" {
			continue
		}
		if a == "*" {
			a = "127.0.0.1"
		}
		p.args = append(p.args, r.Replace(a))
	}
	p.args = append(p.args, "--port", strconv.Itoa(p.port), "--ballast-size", "0")
}

// inImage returns the arguments that the program gets when a container is given args.
func inImage(t *testing.T, args []string) []string {
	t.Helper()
	text, err := os.ReadFile("../../dist/container/Containerfile")
	if err != nil {
		t.Fatal(err)
	}
	_, defaultImage, _ := strings.Cut(string(text), "\nFROM scratch")
	_, rest, _ := strings.Cut(defaultImage, "\nENTRYPOINT ")
	var entry []string
	if err := json.NewDecoder(strings.NewReader(rest)).Decode(&entry); err != nil {
		t.Fatal(err)
	}
	return append(entry[1:], args...)
}

func (p *localNode) start(t *testing.T, program string) {
	t.Helper()
	s, err := process.Launch(program, p.port, p.dir, p.args...)
	if err != nil {
		t.Fatal(err)
	}
	p.server = s
	t.Cleanup(s.Kill)
}

func await(t *testing.T, what string, there func() error) {
	t.Helper()
	if err := process.Until(readyMax, there); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// probe sends a readiness probe as the manifest does.
func (p *localNode) probe(path string) error {
	client := http.Client{Timeout: time.Second}
	r, err := client.Get(fmt.Sprintf("http://127.0.0.1:%d%s", p.metrics, path))
	if err != nil {
		return err
	}
	defer r.Body.Close()
	text, _ := io.ReadAll(r.Body)
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%d %s", r.StatusCode, text)
	}
	return nil
}

// do runs a command, with a password if there is one.
func (p *localNode) do(password string, args ...string) (string, error) {
	c, err := wire.Dial(fmt.Sprintf("127.0.0.1:%d", p.port), readyMax)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if password != "" {
		if r, err := c.Do("AUTH", password); err != nil {
			return r.Text, err
		}
	}
	r, err := c.Do(args...)
	if err == nil {
		err = r.Err()
	}
	return r.Text, err
}

// survives writes through all nodes, and then stops each of them once.
func survives(t *testing.T, program, password string, all []*localNode) {
	t.Helper()
	for i, p := range all {
		await(t, fmt.Sprintf("a write through node %d", i), func() error {
			_, err := p.do(password, "SET", "k", strconv.Itoa(i))
			return err
		})
	}
	await(t, "a vote for each node", func() error {
		c, err := wire.Dial(fmt.Sprintf("127.0.0.1:%d", all[0].port), readyMax)
		if err != nil {
			return err
		}
		defer c.Close()
		if password != "" {
			if _, err := c.Do("AUTH", password); err != nil {
				return err
			}
		}
		r, err := c.Do("RAFT", "MEMBERS")
		if err == nil && strings.Count(fmt.Sprint(r), "voter") != len(all) {
			err = fmt.Errorf("the members are %v", r)
		}
		return err
	})
	for i, p := range all {
		p.server.Kill()
		other := all[(i+1)%len(all)]
		await(t, fmt.Sprintf("a write without node %d", i), func() error {
			_, err := other.do(password, "SET", "k", fmt.Sprint("without ", i))
			return err
		})
		p.start(t, program)
		await(t, fmt.Sprintf("the return of node %d", i), func() error {
			got, err := p.do(password, "GET", "k")
			if err == nil && got != fmt.Sprint("without ", i) {
				err = errors.New("GET k answers " + got)
			}
			return err
		})
	}
}

func TestKubernetesManifest(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../dist/kubernetes/redoubt.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var set struct {
		Kind string
		Spec struct {
			Replicas            int
			PodManagementPolicy string `yaml:"podManagementPolicy"`
			Template            struct {
				Spec struct {
					Containers []struct {
						Args           []string
						ReadinessProbe struct {
							HTTPGet struct{ Path string } `yaml:"httpGet"`
						} `yaml:"readinessProbe"`
					}
				}
			}
		}
	}
	for docs := yaml.NewDecoder(bytes.NewReader(text)); set.Kind != "StatefulSet"; {
		if err := docs.Decode(&set); err != nil {
			t.Fatalf("no StatefulSet: %v", err)
		}
	}
	if set.Spec.PodManagementPolicy != "OrderedReady" || len(set.Spec.Template.Spec.Containers) != 1 {
		t.Fatalf("%+v: want one container, and OrderedReady", set.Spec)
	}
	container := set.Spec.Template.Spec.Containers[0]
	program := process.MustBuild(t)
	password := filepath.Join(t.TempDir(), "password.conf")
	if err := os.WriteFile(password, []byte("requirepass secret\nmasterauth secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	pods := newLocalNodes(t, set.Spec.Replicas)
	for i, p := range pods {
		host := func(i int) string { return fmt.Sprintf("redoubt-%d.redoubt-members", i) }
		p.local(pods, inImage(t, container.Args), host, "$(POD).redoubt-members", "127.0.0.1", "/etc/redoubt/password.conf", password)
		p.start(t, program)
		await(t, fmt.Sprintf("pod %d being ready", i), func() error { return p.probe(container.ReadinessProbe.HTTPGet.Path) })
	}
	survives(t, program, "secret", pods)
}

func TestComposeFile(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../dist/container/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Services map[string]struct{ Command []string }
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	var names []string
	for name := range file.Services {
		names = append(names, name)
	}
	slices.Sort(names)
	if len(names) != 3 {
		t.Fatalf("the services are %q, want three", names)
	}
	program := process.MustBuild(t)
	nodes := newLocalNodes(t, len(names))
	for i, p := range nodes {
		p.local(nodes, inImage(t, file.Services[names[i]].Command), func(i int) string { return names[i] })
		p.start(t, program)
	}
	survives(t, program, "", nodes)
}
