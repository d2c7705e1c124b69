// Package access tells a container's start script whether a user may run a configuration.
package access

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/conf"
)

// Check returns an error if startup would fail because this user lacks the permission for a file.
// It leaves all other errors to that startup, and changes nothing.
func Check(defaults, args []string) error {
	set, _, err := conf.LoadOver(defaults, args, strings.NewReader(""))
	if err != nil {
		if strings.HasSuffix(err.Error(), "Permission denied") { // the text is Redis', and wraps nothing
			return err
		}
		return nil
	}
	errs := []error{checkWritable(set.String("dir")), checkWritable(set.String("logfile"))}
	if path := set.String("unixsocket"); path != "" {
		errs = append(errs, checkWritable(filepath.Dir(path)))
	}
	for _, path := range filesToRead(set) {
		errs = append(errs, check(path, unix.R_OK))
	}
	return errors.Join(errs...)
}

func filesToRead(set *conf.Set) (paths []string) {
	if path := set.String("aclfile"); filepath.IsAbs(path) {
		paths = append(paths, path)
	} else if path != "" {
		paths = append(paths, filepath.Join(set.String("dir"), path))
	}
	if set.Int("tls-port") != 0 || set.Bool("tls-replication") || set.Bool("tls-cluster") {
		for _, name := range []string{"cert-file", "key-file", "client-cert-file", "client-key-file", "ca-cert-file", "ca-cert-dir"} {
			paths = append(paths, set.String("tls-"+name))
		}
	}
	return paths
}

// checkWritable checks a path, or the folder in which it would be created.
func checkWritable(path string) error {
	if path == "" {
		return nil
	}
	for path != filepath.Dir(path) && errors.Is(unix.Access(path, unix.F_OK), fs.ErrNotExist) {
		path = filepath.Dir(path)
	}
	return check(path, unix.W_OK)
}

func check(path string, mode uint32) error {
	if err := unix.Access(path, mode); errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%q: %w", path, err)
	}
	return nil
}
