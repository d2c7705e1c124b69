package scratch

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

const toolVariable = "SCRATCH_TEST_IS_TOOL"

func TestMain(m *testing.M) {
	ExitIfInterrupted()
	if os.Getenv(toolVariable) != "" {
		createFoldersForever()
	}
	os.Exit(m.Run())
}

// createFoldersForever is a tool that opens a data directory all the time.
func createFoldersForever() {
	folder, err := New("tool-")
	if err != nil {
		panic(err)
	}
	fmt.Println("working")
	for {
		_ = os.MkdirAll(filepath.Join(folder.Path, "data"), 0o700) // the removal may make it fail
	}
}

func TestInterruptedToolLeavesNothingWhileItCreatesFolders(t *testing.T) {
	for range 10 {
		for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
			parent := t.TempDir()
			var messages strings.Builder
			tool := exec.Command(os.Args[0])
			tool.Env = append(os.Environ(), toolVariable+"=1", "TMPDIR="+parent)
			tool.Stderr = &messages
			out, err := tool.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := tool.Start(); err != nil {
				t.Fatal(err)
			}
			if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
				t.Fatal(err)
			}
			if err := tool.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}
			result := tool.Wait()
			left, _ := os.ReadDir(parent)
			if tool.ProcessState.ExitCode() != 1 || len(left) > 0 || !strings.HasPrefix(messages.String(), "Interrupted") {
				t.Fatalf("after %v, the result is %v with %q, and the files are %v", signal, result, messages.String(), left)
			}
		}
	}
}
