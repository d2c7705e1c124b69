package admin

import (
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
)

func (nd *Node) infoCommands() []sessionCommand {
	c := declare.Node("INFO", "[section [section ...]]", "Reports this node's state and counters, by section.", "1.0.0",
		command.AtLeast(1), declare.Anytime, acl.Dangerous, nd.info)
	c.Tips = []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"}
	return []sessionCommand{c}
}

// infoSection is one section of INFO. Names and fields are those of Redis where Redis has them.
// Fields about features that do not exist here (forks, fragmentation, replication links) are left
// out, except those that tools expect and for which 0 is true. docs/monitoring.md lists both.
type infoSection struct {
	name      string
	title     string
	isDefault bool // shown when no section is named
	write     func(nd *Node, w *infoWriter)
}

// infoSections returns all sections, in the order of the reply.
func infoSections() []infoSection {
	return []infoSection{
		{"server", "Server", true, infoServer},
		{"clients", "Clients", true, infoClients},
		{"memory", "Memory", true, infoMemory},
		{"persistence", "Persistence", true, infoPersistence},
		{"stats", "Stats", true, infoStats},
		{"replication", "Replication", true, infoReplication},
		{"cpu", "CPU", true, infoCPU},
		{"modules", "Modules", true, infoModules},
		{"commandstats", "Commandstats", false, infoCommandStats},
		{"errorstats", "Errorstats", true, infoErrorStats},
		{"latencystats", "Latencystats", false, infoLatencyStats},
		{"stagestats", "Stagestats", false, infoStageStats},
		{"cluster", "Cluster", true, infoCluster},
		{"raft", "Raft", true, infoRaft},
		{"revisions", "Revisions", true, infoRevisions},
		{"databases", "Databases", false, infoDatabases},
		{"keyspace", "Keyspace", true, infoKeyspace},
	}
}

const sectionBytesUsual = 700

// infoWriter collects the lines of the reply.
type infoWriter struct {
	strings.Builder
	client    clients.Peer // that has sent INFO
	keyCounts func() []shards.KeyCounts
	diskUsed  func() uint64 // measures once for all sections
}

func (w *infoWriter) field(name string, value any) {
	var buf [128]byte
	line := append(append(buf[:0], name...), ':')
	switch v := value.(type) { // fmt takes four times as long
	case string:
		line = append(line, v...)
	case int:
		line = strconv.AppendInt(line, int64(v), 10)
	case int64:
		line = strconv.AppendInt(line, v, 10)
	case uint64:
		line = strconv.AppendUint(line, v, 10)
	default:
		line = append(line, fmt.Sprint(v)...)
	}
	w.Write(append(line, "\r\n"...))
}

// size writes a number of bytes, and the same in readable form in a second field.
func (w *infoWriter) size(name string, n int64) {
	w.field(name, n)
	w.field(name+"_human", humanBytes(n))
}

func (nd *Node) info(s *clients.Session, args [][]byte) resp.Value {
	wanted := wantedSections(args[1:])
	w := infoWriter{client: s.Peer(), diskUsed: sync.OnceValue(nd.DiskUsed)}
	t := nd.Machine.Slots()
	if t == nil || !wanted["keyspace"] || !w.client.SpansShards {
		w.keyCounts = nd.Shards.OwnKeyCounts
		return nd.infoReply(&w, wanted)
	}
	finish := s.Suspend()
	nd.Shards.Go(func() {
		counts := nd.Shards.AllKeyCounts(t)
		w.keyCounts = func() []shards.KeyCounts { return counts }
		finish(func() resp.Value { return nd.infoReply(&w, wanted) })
	})
	return resp.None
}

func (nd *Node) infoReply(w *infoWriter, wanted map[string]bool) resp.Value {
	w.Grow(len(wanted) * sectionBytesUsual)
	for _, section := range infoSections() {
		if !wanted[section.name] {
			continue
		}
		if w.Len() > 0 {
			w.WriteString("\r\n")
		}
		w.WriteString("# " + section.title + "\r\n")
		section.write(nd, w)
	}
	return resp.Verbatim(w.String())
}

// wantedSections returns the sections that INFO's arguments select: names in any case, "default",
// "all" and "everything". Unknown names select nothing, as in Redis.
func wantedSections(args [][]byte) map[string]bool {
	wanted := map[string]bool{}
	add := func(all bool) {
		for _, section := range infoSections() {
			if all || section.isDefault {
				wanted[section.name] = true
			}
		}
	}
	if len(args) == 0 {
		add(false)
	}
	for _, arg := range args {
		switch name := strings.ToLower(string(arg)); name {
		case "default":
			add(false)
		case "all", "everything":
			add(true)
		case "module_list":
			wanted["modules"] = true
		default:
			wanted[name] = true
		}
	}
	return wanted
}

// humanBytes returns a number of bytes in Redis' readable form, such as 1.50M.
func humanBytes(n int64) string {
	const units = "KMGTP"
	if n < 1024 {
		return fmt.Sprintf("%dB", n)
	}
	f := float64(n)
	for i := range len(units) {
		if f /= 1024; f < 1024 || i == len(units)-1 {
			return fmt.Sprintf("%.2f%c", f, units[i])
		}
	}
	return ""
}

// safeInfo replaces characters that would break the lines of INFO. It is for names that clients
// choose.
func safeInfo(s string) string {
	return strings.Map(func(r rune) rune {
		switch r {
		case '#', ':', '\n', '\r':
			return '_'
		}
		return r
	}, s)
}

func infoModules(_ *Node, w *infoWriter) {
	for _, m := range command.Modules() {
		w.field("module", fmt.Sprintf("name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]", m.Name, m.Version))
	}
}
