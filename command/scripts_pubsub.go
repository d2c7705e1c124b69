package command

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script"
)

// pubSubInScripts is PUBSUB as scripts call it. For clients it is a session command, since it may
// count the subscribers of one node. A script may store the reply, so it gets only the counts that
// are in the log: see ScriptCalls.lookup.
func pubSubInScripts() *Spec {
	return &Spec{Name: "PUBSUB", Arity: AtLeast(2), Subcommands: []Spec{
		{Name: "CHANNELS", Arity: AtLeast(2), ACLCategories: acl.PubSub, Read: listChannels(subscribers.Channel)},
		{Name: "HELP", Arity: Exactly(2)},
		{Name: "NUMPAT", Arity: Exactly(2), ACLCategories: acl.PubSub, Read: countPatterns},
		{Name: "NUMSUB", Arity: AtLeast(2), ACLCategories: acl.PubSub, Read: countSubscribers(subscribers.Channel)},
		{Name: "SHARDCHANNELS", Arity: AtLeast(2), ACLCategories: acl.PubSub, Read: listChannels(subscribers.ShardChannel)},
		{Name: "SHARDNUMSUB", Arity: AtLeast(2), ACLCategories: acl.PubSub, Read: countSubscribers(subscribers.ShardChannel)},
	}}
}

// lookup is Table.Lookup for a name that the script calls.
func (c *ScriptCalls) lookup(name []byte) *Spec {
	if equalFold(name, "PUBSUB") {
		view := c.View
		if c.Tx != nil {
			replicated := c.Tx.ReplicatedView()
			view = &replicated
		}
		if view.Since(keyspace.SemanticsOfPubSubInScripts) && keyspace.SubscribersOf(view).InUse.Load() {
			return c.Table.pubSubInScripts
		}
	}
	return c.Table.Lookup(name)
}

// readsSubscribers reports whether s is a subcommand of pubSubInScripts that scripts may call.
func (s *Spec) readsSubscribers() bool { return s.Read != nil && s.ACLCategories == acl.PubSub }

func countSubscribers(kind subscribers.Kind) func(*ReadCall) (resp.Value, error) {
	return func(c *ReadCall) (resp.Value, error) {
		list := make([]resp.Value, 0, 2*c.Len())
		for i := 2; i < c.Len(); i++ {
			list = append(list, resp.Bulk(c.At(i)), resp.Int(keyspace.SubscribersOf(c.View).Count(kind, c.At(i))))
		}
		return resp.Array(list...), nil
	}
}

func listChannels(kind subscribers.Kind) func(*ReadCall) (resp.Value, error) {
	return func(c *ReadCall) (resp.Value, error) {
		if c.Len() > 3 {
			return resp.None, c.wrongOptions("PUBSUB")
		}
		var list []resp.Value
		for _, name := range keyspace.SubscribedNames(c.View, kind) {
			if c.Len() == 2 || c.View.Matches(c.At(2), []byte(name)) {
				list = append(list, resp.BulkString(name))
			}
		}
		return resp.Array(list...), nil
	}
}

func countPatterns(c *ReadCall) (resp.Value, error) {
	return resp.Int(int64(len(keyspace.SubscribedNames(c.View, subscribers.Pattern)))), nil
}

// MayPublish reports whether a command in the log runs a script or a function that may publish a
// message. Any goroutine may call it.
func (s *Scripting) MayPublish(argv [][]byte) bool {
	spec, inner := s.scriptOf(argv)
	if spec == nil {
		return false
	}
	c := s.compiled.find(spec.ScriptSource, inner[1])
	return c == nil || !c.neverPublishes || string(argv[0]) == RunRenamed && Renames(argv[1]).HasNames()
}

// provesNoMessages reports whether the text of a script names all commands that it calls, and none
// of them publishes.
func provesNoMessages(t *Table, s *script.Script) bool {
	return provesNoCall(t, s, func(spec *Spec) bool { return spec.Flags&PubSub != 0 })
}
