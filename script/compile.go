package script

import (
	"strings"

	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/script/lua"
)

// Flags are the flags in the first line of a script: "#!lua flags=no-writes,allow-stale".
type Flags uint8

const (
	NoWrites Flags = 1 << iota
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlotKeys
	// Shebang means that the script has such a line. Without it, the script's commands determine
	// what it may do.
	Shebang
)

// flagNames are in Redis' order.
var flagNames = []struct {
	name string
	flag Flags
}{
	{"no-writes", NoWrites}, {"allow-oom", AllowOOM}, {"allow-stale", AllowStale}, {"no-cluster", NoCluster},
	{"allow-cross-slot-keys", AllowCrossSlotKeys},
}

func flagOf(name string) Flags {
	for _, f := range flagNames {
		if f.name == name {
			return f.flag
		}
	}
	return 0
}

// Script is a compiled script. Any number of engines may run it at the same time.
type Script struct {
	Hash        string // its hash, which error texts show
	Flags       Flags
	CompileCost CompileCost
	compiled    *lua.Chunk
}

// commandCalls finds the commands that a script calls.
var commandCalls = lua.CallQuery{
	Libraries: []string{"redis", "server"}, Functions: []string{"call", "pcall"},
	SafeGlobals: strings.Fields(`ARGV KEYS assert bit cjson cmsgpack error ipairs math next pairs pcall select string struct table
		tonumber tostring type unpack xpcall`),
}

// CallSites returns the script's calls of redis.call and redis.pcall, with the arguments that are
// constants. If complete is false, the script may make any calls.
func (s *Script) CallSites() (sites []lua.CallSite, complete bool) { return s.compiled.CallSites() }

// CompileError is the reply for a text that does not compile.
type CompileError string

func (e CompileError) Error() string { return string(e) }

// Compile compiles a text. hash must be its Hash.
func Compile(hash, text string, limits Limits) (*Script, error) {
	cost := firstLineCost(text)
	if !cost.Within(limits) {
		return nil, ErrTooLarge
	}
	flags, body, err := shebang(text)
	if err != nil {
		return nil, err
	}
	chunk, err := cost.compile("@user_script", body, limits, &commandCalls)
	if err == ErrTooLarge {
		return nil, err
	}
	if err != nil {
		return nil, CompileError("ERR Error compiling script (new function): " + oneLine(err.Error()))
	}
	return &Script{Hash: hash, Flags: flags, CompileCost: cost, compiled: chunk}, nil
}

// wordsOf splits the first line into words, which may be quoted.
func wordsOf(line string) (list []string, ok bool) {
	split, ok := words.Append(nil, []byte(line))
	for _, w := range split {
		list = append(list, string(w))
	}
	return list, ok
}

// shebang reads the first line if it begins with "#!". It returns the text from the end of that
// line on, so that line numbers stay right.
func shebang(text string) (flags Flags, body string, err error) {
	if !strings.HasPrefix(text, "#!") {
		return 0, text, nil
	}
	end := strings.IndexByte(text, '\n')
	if end < 0 {
		return 0, "", CompileError("ERR Invalid script shebang")
	}
	words, ok := wordsOf(text[:end])
	switch {
	case !ok:
		return 0, "", CompileError("ERR Invalid engine in script shebang")
	case words[0] != "#!lua":
		return 0, "", CompileError("ERR Unexpected engine in script shebang: " + words[0])
	}
	flags = Shebang
	for _, w := range words[1:] {
		list, ok := strings.CutPrefix(w, "flags=")
		if !ok {
			return 0, "", CompileError("ERR Unknown lua shebang option: " + w)
		}
		if list == "" {
			continue
		}
		for name := range strings.SplitSeq(list, ",") {
			f := flagOf(name)
			if f == 0 {
				return 0, "", CompileError("ERR Unexpected flag in script shebang: " + name)
			}
			flags |= f
		}
	}
	return flags, text[end:], nil
}
