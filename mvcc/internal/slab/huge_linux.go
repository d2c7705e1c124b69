package slab

import "golang.org/x/sys/unix"

// advisePageSize asks for huge pages, or refuses them. Where the system's setting is "always", one
// byte of a sparse mapping would otherwise take 2 MiB. A system without huge pages answers with an
// error that changes nothing.
func advisePageSize(mem []byte, huge bool) {
	advice := unix.MADV_NOHUGEPAGE
	if huge {
		advice = unix.MADV_HUGEPAGE
	}
	_ = unix.Madvise(mem, advice)
}
