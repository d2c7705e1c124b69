package access

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestOnlyMissingPermissionsCount(t *testing.T) {
	dir, err := os.MkdirTemp("", "redoubt-access-") // other users cannot enter that of the test
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	t.Chdir(dir)
	err = errors.Join(os.Chmod(dir, 0o777), os.WriteFile("secret", nil, 0), os.Mkdir("locked", 0o555))
	if os.Getuid() == 0 {
		const nobody = 65534
		err = errors.Join(err, syscall.Setresuid(nobody, nobody, 0))
		defer syscall.Setresuid(0, 0, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	for args, isDenied := range map[string]bool{
		"secret": true, "--include secret": true, "--aclfile secret": true, "--tls-port 1 --tls-key-file secret": true,
		"--dir locked/a/b": true, "--logfile locked/log": true, "--unixsocket locked/s": true,
		"": false, "missing.conf": false, "--port x": false, "--pidfile locked/pid": false, "--tls-key-file secret": false,
		"--dir a/b --logfile log": false,
	} {
		if err := Check([]string{"--dir", dir}, strings.Fields(args)); (err != nil) != isDenied {
			t.Errorf("Check(%q) = %v", args, err)
		}
	}
}
