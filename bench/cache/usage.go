package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/process"
)

// usage is what processes have consumed since they started.
type usage struct {
	cpu       time.Duration
	diskBytes int64 // written
	wakeUps   int64
}

func usageOf(servers ...*process.Server) (u usage) {
	for _, srv := range servers {
		dir := fmt.Sprint("/proc/", srv.Pid)
		threads, _ := filepath.Glob(dir + "/task/*") // the pattern is valid
		for _, thread := range threads {
			u.cpu += time.Duration(procNumber(thread+"/schedstat", ""))
			u.wakeUps += procNumber(thread+"/status", "voluntary_ctxt_switches:")
		}
		u.diskBytes += procNumber(dir+"/io", "write_bytes:") - procNumber(dir+"/io", "cancelled_write_bytes:")
	}
	return u
}

func (u usage) since(start usage) usage {
	return usage{u.cpu - start.cpu, u.diskBytes - start.diskBytes, u.wakeUps - start.wakeUps}
}

// microsPer returns the CPU time for each of n requests.
func (u usage) microsPer(n int64) float64 { return u.cpu.Seconds() * 1e6 / float64(n) }

// procNumber returns the number after label in the first line of a file that starts with label. It
// returns 0 if there is none, as for a thread that has exited.
func procNumber(path, label string) int64 {
	text, _ := os.ReadFile(path)
	_, rest, _ := strings.Cut("\n"+string(text), "\n"+label)
	words := strings.Fields(rest)
	if len(words) == 0 {
		return 0
	}
	n, _ := strconv.ParseInt(words[0], 10, 64)
	return n
}

func residentMB(srv *process.Server) float64 {
	return float64(procNumber(fmt.Sprintf("/proc/%d/status", srv.Pid), "VmRSS:")) / 1024
}

// dirBytes returns the size of the files in a directory. It skips those that are deleted meanwhile.
func dirBytes(dir string) (bytes int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
