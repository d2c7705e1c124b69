package admin

import "github.com/redoubt-db/redoubt/conf"

func (nd *Node) infoDurability(w *infoWriter) {
	recovery := nd.Replica.Recovery()
	w.field("durability", nd.Conf.String("durability"))
	w.field("syncs_deferred", boolNumber(nd.Replica.DefersSyncs()))
	w.field("recovering_from_power_loss", boolNumber(recovery.Recovering))
	w.field("stopped_by_power_loss", boolNumber(recovery.GroupCannotElect))
}

// MayDeferSyncs reports whether a node has "durability replicated".
func MayDeferSyncs(set *conf.Set) bool { return set.String("durability") == "replicated" }
