package aio

import (
	"os"
	"strings"
	"testing"
)

func TestCacheIDContainsTheBootID(t *testing.T) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	if first, second := CacheID(dir), CacheID(dir); first != second || !strings.Contains(first, strings.TrimSpace(string(boot))) {
		t.Errorf("CacheID = %q, then %q; the boot ID is %s", first, second, boot)
	}
}
