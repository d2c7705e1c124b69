package server

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// mayDeferSyncs reports whether this node has "durability replicated".
func (srv *Server) mayDeferSyncs() bool { return srv.conf.String("durability") == "replicated" }

// awaitQuorumSync answers WAITAOF when all earlier writes are on this node's disk and on those of a
// quorum. If that fails, or takes longer than a timeout other than 0, the reply counts no disk.
func (srv *Server) awaitQuorumSync(s *clients.Session, timeoutMillis int64) resp.Value {
	finish := s.Suspend()
	var once sync.Once
	reply := func(local, replicas int) {
		once.Do(func() {
			finish(func() resp.Value { return resp.Array(resp.Int(int64(local)), resp.Int(int64(replicas))) })
		})
	}
	if timeoutMillis > 0 && timeoutMillis < srv.writer.Timeout().Milliseconds() {
		time.AfterFunc(time.Duration(timeoutMillis)*time.Millisecond, func() { reply(0, 0) })
	}
	srv.writer.SubmitDurable(0, [][]byte{[]byte(command.Tick)}, func(_ []byte, failed bool) {
		if failed {
			reply(0, 0)
			return
		}
		go func() { // apply must not wait for the disk
			srv.writer.AwaitSync()
			reply(1, srv.restOfQuorum())
		}()
	})
	return resp.None
}

func (srv *Server) infoDurability(w *infoWriter) {
	recovery := srv.replica.Recovery()
	w.field("durability", srv.conf.String("durability"))
	w.field("syncs_deferred", boolNumber(srv.replica.DefersSyncs()))
	w.field("recovering_from_power_loss", boolNumber(recovery.Recovering))
	w.field("stopped_by_power_loss", boolNumber(recovery.GroupCannotElect))
}
