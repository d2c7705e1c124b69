package malloc

import "testing"

// TestTrim: Trim may be called at any time. The allocator decides how much it gives back.
func TestTrim(t *testing.T) {
	SetMmapThreshold()
	before := InUse()
	Trim()
	after := InUse()
	if after.UsedBytes < 0 || after.FreeBytes < 0 || after.UsedBytes > before.UsedBytes+1<<20 {
		t.Errorf("%+v, trimmed %+v", before, after)
	}
}
