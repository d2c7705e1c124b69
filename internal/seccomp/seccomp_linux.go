package seccomp

import "golang.org/x/sys/unix"

func hasFilter() bool {
	mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	return err == nil && mode != unix.SECCOMP_MODE_DISABLED // the call fails in a kernel without seccomp
}
