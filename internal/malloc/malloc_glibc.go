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

// mmapThreshold is the size in bytes from which an allocation gets its own mapping, which is
// returned to the system when it is freed.
//
// By default glibc raises the threshold to the largest mapping that was ever freed, up to 32 MiB.
// Several threads free memtables, so each thread's arena would retain the space of one: 146 MiB
// after loading a million hashes.
const mapMin = 1 << 20

// SetMmapThreshold makes large allocations return to the system when they are freed. Call it at
// startup.
func SetMmapThreshold() { C.map_from(mapMin) }

// Trim returns free pages to the system. Other threads cannot allocate in the meantime.
func Trim() { C.trim() }

// InUse returns the allocated bytes, or zero if the allocator does not count them.
func InUse() Stats {
	var used, free C.int64_t
	C.stats(&used, &free)
	return Stats{UsedBytes: int64(used), FreeBytes: int64(free)}
}
