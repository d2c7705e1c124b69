package conf

import "math"

func guardValues() []string { return []string{"no", "yes", "local"} }

func securityDirectives() []Directive {
	return []Directive{
		{Name: "protected-mode", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "While the default user has no password, only local clients are served."},
		{Name: "requirepass", Kind: String, Unset: true, Scope: Node, Mutable: true, Sensitive: true, Meaning: Active,
			Summary: "Password of the default user, on all members."},
		{Name: "enable-protected-configs", Kind: Enum, Values: guardValues(), Default: "no", Scope: Node, Meaning: Active,
			Summary: "Which clients may change protected directives: nobody, everybody, or local clients."},
		{Name: "enable-debug-command", Kind: Enum, Values: guardValues(), Default: "no", Scope: Node, Meaning: Active,
			Summary: "The clients that may use DEBUG: none, all, or local ones."},
		{Name: "enable-module-command", Kind: Enum, Values: guardValues(), Default: "no", Scope: Node, Meaning: Active,
			Summary: "The clients that may use MODULE: none, all, or local ones. There are no modules, so this only decides " +
				"about the error."},
		{Name: "aclfile", Kind: String, Scope: Node, Meaning: Active,
			Summary: "File of users, in the data directory if the path is relative. ACL SAVE writes it, and ACL LOAD reads it for " +
				"all members."},
		{Name: "acl-pubsub-default", Kind: Enum, Values: []string{"allchannels", "resetchannels"}, Default: "resetchannels",
			Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Whether new users may use all channels of PUBLISH and SUBSCRIBE, or none."},
		{Name: "acllog-max-len", Kind: Integer, Max: math.MaxInt64, Default: "128", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Entries that ACL LOG keeps."},
		{Name: "sanitize-dump-payload", Kind: Enum, Values: []string{"no", "yes", "clients"}, Default: "no", Scope: Cluster, Mutable: true,
			Meaning: AcceptedWithNotice,
			Why:     "Every payload of RESTORE is checked in full."},
		{Name: "lua-enable-deprecated-api", Kind: Bool, Default: "no", Scope: Cluster, Hidden: true, Meaning: AcceptedWithNotice,
			Why: "Scripts have no access to the deprecated functions."},
	}
}
