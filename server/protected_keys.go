package server

import (
	"fmt"

	"github.com/redoubt-db/redoubt/commit"
)

// A cache is always full, so its use of memory says nothing. What counts is the share of the limit
// that no eviction can free: writes are refused when that reaches 1.

// The warning begins at the first share, and ends below the second.
const (
	protectedShareHigh = 0.80
	protectedShareLow  = 0.75
)

// protectedShare returns the share of the limit that keys take which cannot be evicted, and the
// database that has most of them. The share is 0 without a limit.
func (srv *Server) protectedShare() (share float64, largestDB uint32) {
	limit := commit.LimitsOf(srv.conf.View()).DataBytesMax
	if limit == 0 {
		return 0, 0
	}
	var total, largest int64
	for _, size := range srv.admin.DatabaseSizes() {
		total += size.ProtectedBytes
		if size.ProtectedBytes > largest {
			largest, largestDB = size.ProtectedBytes, size.Database
		}
	}
	if !srv.writer.Evicts() && srv.memory != nil { // values may move to disk instead
		return srv.memory.requiredShare(), largestDB
	}
	return float64(total) / float64(limit), largestDB
}

// protectedKeysWarning is called by one goroutine at a time. Its text has no current figure, since
// each new text is logged.
func (srv *Server) protectedKeysWarning() string {
	share, largestDB := srv.protectedShare()
	srv.warnsOfProtectedKeys = share >= protectedShareHigh || srv.warnsOfProtectedKeys && share >= protectedShareLow
	if !srv.warnsOfProtectedKeys {
		return ""
	}
	if !srv.writer.Evicts() { // the largest database may be one whose values are on disk
		return fmt.Sprintf("The data has reached %.0f %% of %s, and writes are refused at 100 %%. Names, members of sets and short values "+
			"cannot leave memory: delete keys, or raise the limit", 100*protectedShareHigh, srv.memoryLimitName())
	}
	return fmt.Sprintf("Keys that cannot be evicted have reached %.0f %% of %s, and writes are refused at 100 %%. Database %d has the "+
		"largest part: delete keys there, or raise the limit", 100*protectedShareHigh, srv.memoryLimitName(), largestDB)
}

func (srv *Server) memoryLimitName() string {
	if srv.conf.Bytes("max-data-size") > 0 {
		return "maxmemory or max-data-size"
	}
	return "maxmemory"
}
