package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
)

// raftRevoke runs RAFT REVOKE. The removal comes first, since it may need the member's vote. The
// node need not be a member any more, so the command can be repeated.
func (nd raftHandlers) raftRevoke(s *clients.Session, args [][]byte) resp.Value {
	var words []string
	for _, arg := range args[3:] {
		words = append(words, string(arg))
	}
	node, _ := nd.Group.Lifecycle.LookupRemovable(string(args[2]))
	keys, err := tlsconf.ParseFingerprints(words)
	if err == nil {
		err = nd.checkRevocation(node, keys)
	}
	if err != nil {
		return membershipReply(err)
	}
	if reachable, voters := nd.Group.VotersWithout(node); reachable < voters/2+1 {
		return membershipReply(fmt.Errorf("of the %d voters that would be left only %d answer: start the others first", voters, reachable))
	}
	return s.RunOnPool(func() resp.Value {
		ctx, cancel := context.WithTimeout(context.Background(), members.ChangeMax)
		defer cancel()
		if node != 0 {
			if err := nd.removeMember(ctx, node); err != nil && !errors.Is(err, replica.ErrNotMember) {
				return membershipReply(err)
			}
		}
		err := nd.Users.RevokeKeys(keys)
		if errors.Is(err, commit.ErrUndecided) {
			return commit.ErrorReply(err)
		}
		return membershipReply(err)
	})
}

// checkRevocation returns an error if the revocation would cut off members that stay.
func (nd raftHandlers) checkRevocation(node uint64, keys []string) error {
	const version = uint64(keyspace.SemanticsOfLockOut)
	switch {
	case !nd.Conf.Bool("tls-cluster"):
		return errors.New("members show no certificates without tls-cluster: use RAFT REMOVE and a firewall")
	case nd.Machine.Semantics() < version || nd.Shards.HasShardBefore(version):
		return errors.New("keys can be revoked only when all members run release 0.14.0 or later")
	case node == nd.Replica.ID():
		return errors.New("a member cannot lock itself out: send the command to another member")
	}
	for _, m := range nd.Group.Members() {
		hasKey := slices.ContainsFunc(nd.Group.CertificateKeys(m.NodeID), func(key string) bool { return slices.Contains(keys, key) })
		if hasKey && m.NodeID != node {
			return fmt.Errorf("the member at %s has that key: give it a certificate with another key first", m.ClientAddress)
		}
	}
	return nil
}
