package clients_test

import (
	"io"
	"log/slog"
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func TestMain(m *testing.M) {
	clients.OpenNode = openNode
	os.Exit(process.Run(m))
}

func openNode(t *testing.T, set *conf.Set, log io.Writer, semantics uint64) (*clients.Service, io.Closer) {
	t.Helper()
	host := server.Host{Network: talk.Network(t), LeaseClock: talk.Clock(t), StandstillClock: talk.Clock(t)}
	srv, err := server.Open(server.Options{Conf: set, Log: slog.New(slog.NewTextHandler(log, nil)), Semantics: semantics,
		Host: host, Fatal: func(reason string) { t.Error(reason) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := srv.Close(); err != nil {
			t.Error(err)
		}
	})
	return clients.Inner[clients.Service](srv, "clients"), srv
}
