package fromredis

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

// The format of search indexes in an RDB file changes with most versions of Redis, so only their
// names are read. After a full sync the leader asks the source for the definitions, and later
// changes arrive in the stream. An index that cannot be defined here is named in the log, and does
// not stop replication. In a cluster, only the first shard takes definitions from its source.

// definitionTimeout limits each request for a definition.
const definitionTimeout = 10 * time.Second

// ownsIndexes is keyspace.Tx.OwnsIndexes.
func (i *Importer) ownsIndexes() bool {
	t := i.machine.Slots()
	return t == nil || t.Self == t.First()
}

// importIndexChange returns the op for a command of which redisdir.ChangesOnlyIndexes is true. It
// returns no op for a command that is skipped.
func (i *Importer) importIndexChange(args [][]byte) []sm.MultiCommand {
	wrapped := append([][]byte{[]byte(command.ImportIndexChange)}, args...)
	switch name := string(args[0]); {
	case !i.ownsIndexes():
	case name == "FT.SYNUPDATE":
		i.warnOfSynonyms(string(args[1]))
	case name == "FT._RESTOREIFNX":
		i.Log.Warn("Skipped a search index that the source has restored from its internal format; compare FT._LIST with the source")
	case i.machine.InForce(wrapped):
		return []sm.MultiCommand{{Args: wrapped}}
	case name == "FT.CREATE":
		i.warnOfIndex(string(args[1]), errors.New("some members run a version without search"))
	}
	return nil
}

func (i *Importer) warnOfIndex(name string, why error) {
	i.Log.Warn("Skipped a search index; create it again with FT.CREATE when the group accepts writes",
		"index", printableNames([]string{name})[0], "because", strings.TrimPrefix(oneLine(why.Error()), "ERR "))
}

func (i *Importer) warnOfSynonyms(index string) {
	i.Log.Warn("Skipped the synonyms of a search index, which are not supported", "index", printableNames([]string{index})[0])
}

// definesIndex reports whether an op creates or extends an index.
func definesIndex(op sm.MultiCommand) bool {
	return string(op.Args[0]) == command.ImportIndexChange && (string(op.Args[1]) == "FT.CREATE" || string(op.Args[1]) == "FT.ALTER")
}

// reportSkippedIndexes names the indexes that some proposed ops should have defined, and that do
// not exist. If there are such ops, it first waits until all requests are applied.
func (i *Importer) reportSkippedIndexes(requests *inFlightLimiter, ops []sm.MultiCommand) error {
	if !slices.ContainsFunc(ops, definesIndex) {
		return nil
	}
	if err := requests.wait(); err != nil {
		return err
	}
	defined := i.currentIndexes()
	for _, op := range ops {
		if !definesIndex(op) {
			continue
		}
		name := string(op.Args[2])
		_, isIndex := defined.Definition(name)
		if _, isAlias := defined.Alias(name); !isIndex && !isAlias {
			i.warnOfIndex(name, cmp.Or(command.CheckDefinition(op.Args[1:]), errors.New("it exceeds a limit, or was skipped before")))
		}
	}
	return nil
}

func (i *Importer) currentIndexes() keyspace.Indexes {
	defer i.machine.RUnlock()
	if !i.machine.RLock() {
		return nil
	}
	view := i.machine.View(0, 0, false)
	return view.Indexes()
}

// copyIndexes proposes the source's definitions as the last requests of a full sync. inFile has the
// names in the RDB file.
func (l *sourceLink) copyIndexes(ctx context.Context, address string, inFile []string) error {
	n := l.importer
	if len(inFile) == 0 || !n.ownsIndexes() {
		return nil
	}
	var commands [][][]byte
	err := n.withSourceConn(ctx, address, definitionTimeout, func(conn *client.Conn) (err error) {
		commands, err = n.queryDefinitions(conn)
		return err
	})
	if err != nil {
		n.Log.Warn("The replication source did not return the definitions of its search indexes; masteruser needs FT._LIST and FT.INFO",
			"err", oneLine(err.Error()))
		n.warnOfIndexes(inFile)
		return ctx.Err()
	}
	var all []sm.MultiCommand
	for _, args := range commands {
		ops := n.importIndexChange(args)
		if err := l.propose(l.proposedOffset+1, 0, ops, false); err != nil {
			return err
		}
		all = append(all, ops...)
	}
	return cmp.Or(l.wait(), n.reportSkippedIndexes(&l.inFlightLimiter, all))
}

// queryDefinitions returns the commands that create the indexes and aliases of a server.
func (i *Importer) queryDefinitions(conn *client.Conn) (commands [][][]byte, err error) {
	names, err := conn.Do(definitionTimeout, "FT._LIST")
	if err != nil {
		return nil, err
	}
	listsAliases := true
	for _, name := range textsOf(names) {
		info, err := conn.Do(definitionTimeout, "FT.INFO", name)
		if err != nil && !client.Refused(err) {
			return nil, err
		}
		var definition []string
		if err == nil {
			definition, err = definitionOf(info)
		}
		if err != nil {
			i.warnOfIndex(name, err)
			continue
		}
		commands = append(commands, bytesOf(append([]string{"FT.CREATE", name}, definition...)))
		synonyms, err := conn.Do(definitionTimeout, "FT.SYNDUMP", name)
		if err != nil && !client.Refused(err) {
			return nil, err
		} else if len(synonyms.List) > 0 {
			i.warnOfSynonyms(name)
		}
		aliases, err := conn.Do(definitionTimeout, "FT.ALIASLIST", name)
		if err != nil && !client.Refused(err) {
			return nil, err
		}
		listsAliases = listsAliases && err == nil
		for _, alias := range textsOf(aliases) {
			commands = append(commands, bytesOf([]string{"FT.ALIASUPDATE", alias, name}))
		}
	}
	if !listsAliases {
		i.Log.Warn("The replication source cannot list the aliases of its search indexes; repeat FT.ALIASUPDATE there for each alias")
	}
	return commands, nil
}

func textsOf(r client.Reply) (texts []string) {
	for _, item := range r.List {
		texts = append(texts, item.Text)
	}
	return texts
}

func bytesOf(texts []string) (args [][]byte) {
	for _, text := range texts {
		args = append(args, []byte(text))
	}
	return args
}
