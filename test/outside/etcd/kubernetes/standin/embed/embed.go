// Package embed replaces the package with which Kubernetes' tests start an etcd. It has the names
// that those tests use, and starts the program named by the variable REDOUBT.
//
// StartEtcd starts one goroutine, which exits with the process.
package embed

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// Config is what a test asks for.
type Config struct {
	Dir                              string
	ListenClientUrls, ListenPeerUrls []url.URL
	WatchProgressNotifyInterval      time.Duration

	// These have no effect.
	Name, InitialCluster                   string
	AdvertiseClientUrls, AdvertisePeerUrls []url.URL
	ClientTLSInfo                          transport.TLSInfo
	QuotaBackendBytes                      int64
	UnsafeNoFsync                          bool
	ZapLoggerBuilder                       any
}

// NewConfig returns an empty Config.
func NewConfig() *Config { return &Config{} }

// InitialClusterFromName returns a value for InitialCluster.
func (*Config) InitialClusterFromName(name string) string { return name }

// NewZapLoggerBuilder returns a value for ZapLoggerBuilder.
func NewZapLoggerBuilder(logger any) any { return logger }

// Etcd is a running node.
type Etcd struct {
	Server *Etcd // the node itself

	url     string
	process *os.Process
	ended   chan error // closed when the process has exited
}

// StartEtcd starts a node, and returns when it serves.
func StartEtcd(c *Config) (*Etcd, error) {
	port := c.ListenClientUrls[0].Port()
	args := []string{"--dir", filepath.Join(c.Dir, "node"), "--bind", "127.0.0.1", "--etcd-port", port, "--port",
		c.ListenPeerUrls[0].Port()}
	if every := c.WatchProgressNotifyInterval; every > 0 {
		args = append(args, "--etcd-progress-interval", strconv.FormatInt(every.Milliseconds(), 10))
	}
	var log bytes.Buffer
	cmd := exec.Command(os.Getenv("REDOUBT"), args...)
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the program that REDOUBT names: %w", err)
	}
	e := &Etcd{url: "http://127.0.0.1:" + port, process: cmd.Process, ended: make(chan error, 1)}
	e.Server = e
	go func() {
		if err := cmd.Wait(); cmd.ProcessState.Exited() {
			e.ended <- fmt.Errorf("the node has ended by itself: %v\n%s", err, &log)
		}
		close(e.ended)
	}()
	for overdue := time.After(time.Minute); !e.healthy(); {
		select {
		case err := <-e.ended:
			return nil, errors.Join(errors.New("the node did not start"), err)
		case <-overdue:
			e.Close()
			return nil, fmt.Errorf("the node does not serve:\n%s", &log)
		case <-time.After(20 * time.Millisecond):
		}
	}
	return e, nil
}

func (e *Etcd) healthy() bool {
	r, err := (&http.Client{Timeout: 5 * time.Second}).Get(e.url + "/health")
	if err != nil {
		return false
	}
	r.Body.Close()
	return r.StatusCode == http.StatusOK
}

// Close kills the node, and waits for it to exit.
func (e *Etcd) Close() {
	_ = e.process.Kill() // it may have exited already
	<-e.ended
}

// Stop is Close.
func (e *Etcd) Stop() { e.Close() }

// Err delivers an error if the node exits by itself.
func (e *Etcd) Err() <-chan error { return e.ended }

// ReadyNotify returns a closed channel.
func (*Etcd) ReadyNotify() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

// Cluster returns the node, which is the only member.
func (e *Etcd) Cluster() *Etcd { return e }

// ClientURLs returns where the node serves etcd's clients.
func (e *Etcd) ClientURLs() []string { return []string{e.url} }
