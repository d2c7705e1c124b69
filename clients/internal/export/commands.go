package export

import (
	"context"
	"fmt"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

type sessionCommand = declare.Command[Session]

// Commands declares the commands by which programs such as redis-cli --rdb ask for the copy. No
// stream of commands follows it. So a replica of Redis is refused: it would replace its data by the
// copy, and do so again each time its connection ends.
//
//	redis-cli --rdb         REPLCONF capa eof, REPLCONF rdb-only 1, SYNC                    gets the file
//	its older versions      SYNC                                                            get the file
//	redis-cli --replica     REPLCONF capa eof, REPLCONF rdb-filter-only "", SYNC            refused, since it wants only the stream
//	RedisShake              REPLCONF listening-port, REPLCONF rdb-only 1, PSYNC             ignores the first refusal, and gets the file
//	redis-server            REPLCONF listening-port, REPLCONF capa, PSYNC                   all refused but REPLCONF capa
func (env *Env) Commands() []sessionCommand {
	replconf := declare.WithScope(command.ConnectionScope,
		declare.Node("REPLCONF", "", "Takes the options that a client sends before SYNC or PSYNC.", "3.0.0", command.AtLeast(1),
			declare.Operator|declare.Anytime|command.AllowBusy, 0, replicaConf))
	all := func(c sessionCommand) sessionCommand {
		return declare.WithComplexity("O(B) for B bytes of data.", c)
	}
	return []sessionCommand{
		all(declare.Node("SYNC", "", "Sends a copy of all data as a file of Redis.", "1.0.0", command.Exactly(1),
			declare.Operator|command.NoMulti, acl.Dangerous, env.syncAll)),
		all(declare.Node("PSYNC", "replicationid offset", "Sends a copy of all data as a file of Redis, after REPLCONF rdb-only 1.",
			"2.8.0", command.AtLeast(3), declare.Operator|command.NoMulti, acl.Dangerous, env.partialSync)),
		replconf,
	}
}

// Options holds what a client has declared by REPLCONF.
type Options struct {
	wantsCommandStream bool // it is a replica that wants the stream of commands
	rdbOnly            bool
	hasRDBFilter       bool // it has sent REPLCONF rdb-filter-only
	omitKeys           bool // the file is to have no keys
	omitFunctions      bool
	supportsEOFMarker  bool // it can read a file whose length is not sent first
}

// noStream also lets a node that tries to replicate from this one recognize a Redoubt server: see
// redisrepl.ErrRedoubt.
const noStream = "there is no stream of commands that a replica of Redis could follow: nodes of Redoubt join a cluster with --join, and " +
	"redis-cli --rdb gets a copy of the data"

// PSYNC is refused with the code NOMASTERLINK: a replica of Redis then logs the text and tries
// again after a second. After any other code it sends SYNC, and when that is refused too, it starts
// again at once, for ever.
var (
	errNoStream = resp.Error("ERR " + noStream)
	errNoPsync  = resp.Error("NOMASTERLINK " + noStream)
)

// replicaConf runs REPLCONF, which has the options of Redis.
func replicaConf(s Session, args [][]byte) resp.Value {
	o, hasAddress := s.Replconf(), false
	if len(args)%2 == 0 {
		return argv.ErrSyntax
	}
	for i := 1; i < len(args); i += 2 {
		value := args[i+1]
		switch option := args[i]; {
		case argv.Is(option, "LISTENING-PORT"):
			if _, ok := keyspace.ParseInt(value); !ok {
				return argv.ErrNotInteger
			}
			fallthrough
		case argv.Is(option, "IP-ADDRESS"):
			o.wantsCommandStream, hasAddress = !o.rdbOnly, true
		case argv.Is(option, "CAPA"):
			o.supportsEOFMarker = o.supportsEOFMarker || argv.Is(value, "EOF")
		case argv.Is(option, "ACK"), argv.Is(option, "GETACK"):
			return resp.None // no client gets a reply to these
		case argv.Is(option, "RDB-ONLY"):
			n, ok := keyspace.ParseInt(value)
			switch {
			case !ok:
				return argv.ErrNotInteger
			case n < 0 || n > 1:
				return resp.Error("ERR value is out of range, value must between 0 and 1")
			}
			if o.rdbOnly = n == 1; o.rdbOnly {
				o.wantsCommandStream = false
			}
		case argv.Is(option, "RDB-FILTER-ONLY"):
			if errReply := o.filter(value); !errReply.IsNone() {
				return errReply
			}
		default:
			return resp.Error("ERR Unrecognized REPLCONF option: " + argv.Clip(option, 128))
		}
	}
	if o.wantsCommandStream && hasAddress {
		return errNoStream
	}
	return resp.OK()
}

// filter runs REPLCONF rdb-filter-only. list names what the file is to contain.
func (r *Options) filter(list []byte) (errReply resp.Value) {
	words, err := conf.SplitArgs(string(list))
	if err != nil {
		return resp.Error("ERR Missing rdb-filter-only values")
	}
	r.hasRDBFilter = true
	r.omitKeys = true
	r.omitFunctions = true
	for _, w := range words {
		if !argv.Is([]byte(w), "FUNCTIONS") {
			return resp.Error("ERR Unsupported rdb-filter-only option: " + w)
		}
		r.omitFunctions = false
	}
	return resp.None
}

func (env *Env) syncAll(s Session, _ [][]byte) resp.Value {
	o := s.Replconf()
	if o.wantsCommandStream || o.omitKeys && o.omitFunctions {
		return errNoStream
	}
	return env.start(s, "")
}

// partialSync runs PSYNC. There is no earlier stream to continue, so it sends a copy of all data,
// and only to a client that has sent REPLCONF rdb-only 1.
func (env *Env) partialSync(s Session, args [][]byte) resp.Value {
	o := s.Replconf()
	if _, ok := keyspace.ParseInt(args[2]); !ok {
		return argv.ErrNotInteger
	}
	if o.wantsCommandStream || !o.rdbOnly {
		o.wantsCommandStream = true // so that a SYNC after this is refused too
		return errNoPsync
	}
	cluster, applied := env.Position()
	return env.start(s, fmt.Sprintf("+FULLRESYNC %040x %d\r\n", cluster, applied))
}

// start begins to send a copy of all data. The client gets head first, then the file's
// length, then the file.
func (env *Env) start(s Session, head string) resp.Value {
	o := s.Replconf()
	if o.hasRDBFilter && !o.supportsEOFMarker {
		return resp.Error("ERR Filtered replica requires EOF capability")
	}
	x := &Transfer{session: s, replyPrefix: head, outputDrained: make(chan struct{}, 1)}
	x.ctx, x.cancel = context.WithCancel(env.Context)
	clientID, write := s.BeginExport(x)
	go x.run(env.Log, clientID, write, o.omitKeys)
	return resp.None
}
