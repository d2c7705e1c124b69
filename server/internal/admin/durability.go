package admin

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/resp"
)

// awaitQuorumSync answers WAITAOF when all earlier writes are on this node's disk and on those of a
// quorum. If that fails, or takes longer than a timeout other than 0, the reply counts no disk.
func (nd *Node) awaitQuorumSync(s *clients.Session, timeoutMillis int64) resp.Value {
	finish := s.Suspend()
	var once sync.Once
	reply := func(local, replicas int) {
		once.Do(func() {
			finish(func() resp.Value { return resp.Array(resp.Int(int64(local)), resp.Int(int64(replicas))) })
		})
	}
	if timeoutMillis > 0 && timeoutMillis < nd.Writer.Timeout().Milliseconds() {
		time.AfterFunc(time.Duration(timeoutMillis)*time.Millisecond, func() { reply(0, 0) })
	}
	nd.Writer.SubmitDurable(0, [][]byte{[]byte(command.Tick)}, func(_ []byte, failed bool) {
		if failed {
			reply(0, 0)
			return
		}
		go func() { // apply must not wait for the disk
			nd.Writer.AwaitSync()
			reply(1, nd.restOfQuorum())
		}()
	})
	return resp.None
}

func (nd *Node) infoDurability(w *infoWriter) {
	recovery := nd.Replica.Recovery()
	w.field("durability", nd.Conf.String("durability"))
	w.field("syncs_deferred", boolNumber(nd.Replica.DefersSyncs()))
	w.field("recovering_from_power_loss", boolNumber(recovery.Recovering))
	w.field("stopped_by_power_loss", boolNumber(recovery.GroupCannotElect))
}

// MayDeferSyncs reports whether a node has "durability replicated".
func MayDeferSyncs(set *conf.Set) bool { return set.String("durability") == "replicated" }
