//go:build cgo && linux

package malloc

/*
#include <malloc.h>
#include <stdint.h>

static void map_from(int bytes) {
#ifdef __GLIBC__
	mallopt(M_MMAP_THRESHOLD, bytes);
#endif
}

static void trim(void) {
#ifdef __GLIBC__
	malloc_trim(0);
#endif
}

static void stats(int64_t *used, int64_t *free) {
	*used = *free = 0;
#ifdef __GLIBC__
#if __GLIBC_PREREQ(2, 33)
	struct mallinfo2 m = mallinfo2();
#else
	struct mallinfo m = mallinfo();
#endif
	*used = (int64_t)m.uordblks + (int64_t)m.hblkhd;
	*free = (int64_t)m.fordblks;
#endif
}
*/
import "C"

// mapMin is the size in bytes from which an allocation is a mapping of its own, which goes back to the system when it is freed.
//
// By default glibc raises that limit to the largest mapping that was ever freed, up to 32 MiB. Memtables are freed by several threads, and each
// thread's arena would keep the room of one: 146 MiB after a load of a million hashes.
const mapMin = 1 << 20

// GiveBack makes large allocations go back to the system when they are freed. Call it at the start of the program.
func GiveBack() { C.map_from(mapMin) }

// Trim gives free whole pages back to the system. Other threads cannot allocate meanwhile.
func Trim() { C.trim() }

// InUse returns the allocated bytes, or zero if the allocator does not count them.
func InUse() Stats {
	var used, free C.int64_t
	C.stats(&used, &free)
	return Stats{Used: int64(used), Free: int64(free)}
}
