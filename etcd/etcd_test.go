package etcd

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

func TestOpenRefusesBadDirectives(t *testing.T) {
	o := newBareService(t, 0).o
	l, err := net.Listen("tcp", "127.0.0.1:0")
	wantError(t, nil, err)
	defer l.Close()
	for directive, want := range map[string]string{
		"etcd-database 16":                   "the databases are 0 to 15",
		"etcd-advertise-url ftp://host:1":    "must look like",
		"etcd-advertise-url http://host":     "must look like",
		"etcd-advertise-url http://host:1/a": "must look like",
		"bind 127.0.0.1":                     "address already in use",
		"bind -127.0.0.1":                    "no address of bind is available",
	} {
		args := fmt.Sprintf("--etcd-port %d --%s", l.Addr().(*net.TCPAddr).Port, directive)
		if o.Conf, _, err = conf.Load(strings.Fields(args), nil); err == nil {
			err = Open(o, nil)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", directive, err, want)
		}
	}
}

func TestServiceFollowsItsGroup(t *testing.T) {
	s := newBareService(t, 0)
	wantError(t, nil, s.prepare())
	s.state.Do(sm.SlotsCommand, string(slot.Encode(&slot.Change{Op: slot.CreateCluster, Shard: 1})), "")
	wantError(t, errShard, s.prepare())
	s.db++
	wantError(t, errOtherDatabase, s.prepare())
}

func TestURLOfFormerMemberIsRemoved(t *testing.T) {
	s, directive := newBareService(t, 0), keyspace.EtcdURLDirective(7)
	s.state.Do(command.Configure, directive, "http://former:2379")
	if got := urlUpdates(s.o, ""); !slices.Equal(got, [][2]string{{directive, ""}}) {
		t.Errorf("the updates are %q", got)
	}
}
