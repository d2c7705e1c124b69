package server

import (
	"regexp"
	"strconv"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/memory"
)

func TestAdvisedMaxmemoryFitsAnyData(t *testing.T) {
	t.Parallel()
	g, advice := testGovernor{&memoryGovernor{conf: conf.Default()}, t}, regexp.MustCompile(`maxmemory to at most (\d+)`)
	for megabytes, hasAdvice := range map[int64]bool{32: false, 100: false, 128: true, 192: true, 2048: true, 64 << 10: true} {
		srv := &Server{conf: g.conf, softMemoryLimitBytes: megabytes << 20}
		g.limit("allkeys-lru", srv.softMemoryLimitBytes, 0)
		warning := srv.memoryWarning()
		match := advice.FindStringSubmatch(warning)
		if warning == "" || match != nil != hasAdvice { // maxmemory 0 would be no limit
			t.Errorf("with %d MB the warning is %q", megabytes, warning)
		}
		if match == nil {
			continue
		}
		advised, _ := strconv.ParseInt(match[1], 10, 64)
		g.limit("allkeys-lru", advised, 0)
		if need := memory.ChangingSizesInBulkLoad.ProcessBytes(advised); need > srv.softMemoryLimitBytes || srv.memoryWarning() != "" {
			t.Errorf("with %d MB the advised maxmemory needs %d MB, and the warning is %q", megabytes, need>>20, srv.memoryWarning())
		}
	}
}
