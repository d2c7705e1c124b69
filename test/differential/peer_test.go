package differential

import (
	"slices"
	"strings"
	"testing"
)

// peer is the kind of server that -against names, as a bit.
type peer uint8

const (
	redis70 peer = 1 << iota
	redis74
	redis8
	valkey9

	later = redis74 | redis8 | valkey9
)

func peerOf(t *testing.T, s *endpoint) peer {
	t.Helper()
	r, err := s.control.Do("INFO", "server")
	switch {
	case err != nil:
		t.Fatal(err)
	case strings.Contains(r.Text, "valkey_version:"):
		return valkey9
	case strings.Contains(r.Text, "redis_version:8."):
		return redis8
	case strings.Contains(r.Text, "redis_version:7.4."):
		return redis74
	}
	return redis70
}

// takes reports whether a family is sent by default, when -families is not given.
func (p peer) takes(family string) bool {
	switch family {
	case familyNewer, familyNewerStreams:
		return p == redis8
	case familyValkey:
		return p == valkey9
	}
	return family != familyScripts
}

func allDifferences() []difference { return slices.Concat(differences, laterDifferences) }

// withConsumer puts XGROUP CREATECONSUMER before a command that names a consumer: see rowConsumer.
func withConsumer(c call) step {
	create := func(key, group, consumer string) step {
		return step{{args: []string{"XGROUP", "CREATECONSUMER", key, group, consumer}}, c}
	}
	switch a := c.args; {
	case named(a, "XCLAIM", "XAUTOCLAIM") && len(a) > 3:
		return create(a[1], a[2], a[3])
	case named(a, "XREADGROUP") && len(a) > 3:
		return create(a[len(a)-2], a[2], a[3])
	}
	return step{c}
}

// named reports whether a command has one of the names.
func named(args []string, names ...string) bool {
	return slices.Contains(names, strings.ToUpper(args[0]))
}

// has reports whether a command has one of the words.
func has(args []string, words ...string) bool {
	return slices.ContainsFunc(args, func(a string) bool { return slices.Contains(words, strings.ToUpper(a)) })
}
