package command

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/resp"
)

// Module is a module of Redis whose commands are built in. Client libraries look for its name and
// version before they use them.
type Module struct {
	Name     string
	Version  int64        // 20809 is 2.8.9
	Category acl.Category // of its commands
}

// Modules returns what MODULE LIST, HELLO and INFO report.
func Modules() []Module {
	return []Module{
		{"ReJSON", 20809, acl.JSON},
		{"bf", 20809, acl.Bloom},
		{"search", 21020, acl.Search},
		{"vectorset", 1, acl.VectorSet},
	}
}

// ModuleList returns the reply of MODULE LIST.
func ModuleList() resp.Value {
	var list []resp.Value
	for _, m := range Modules() {
		list = append(list, resp.Map(
			resp.BulkString("name"), resp.BulkString(m.Name), resp.BulkString("ver"), resp.Int(m.Version),
			resp.BulkString("path"), resp.BulkString(""), resp.BulkString("args"), resp.Array(),
		))
	}
	return resp.Array(list...)
}

// categoryOfModule returns the category of a module's commands, or 0 if there is no such module.
func categoryOfModule(name []byte) acl.Category {
	for _, m := range Modules() {
		if m.Name == string(name) {
			return m.Category
		}
	}
	return 0
}
