package shards

import (
	"strings"
	"testing"
)

// TestChooseLeaders: a word is a shard, and a letter the machine of a member, the leader first.
// Capitals are members that cannot lead.
func TestChooseLeaders(t *testing.T) {
	for shards, want := range map[string]string{
		"abc abc abc":     "b c a",
		"abc bca cab":     "a b c",
		"abc acb bca":     "c a b",
		"abC abC abC abC": "b b a a",
		"aaa aaa":         "a a",
		"a a b":           "a a b",
		"abc - abc":       "b - a",
	} {
		var groups []Group
		for word := range strings.FieldsSeq(shards) {
			var g Group
			for _, host := range strings.Trim(word, "-") {
				g.Nodes = append(g.Nodes, Node{Host: strings.ToLower(string(host)), Up: true, IsVoter: host >= 'a'})
			}
			groups = append(groups, g)
		}
		got := strings.Fields(shards)
		for i, at := range chooseLeaders(groups) {
			got[i] = got[i][at : at+1]
		}
		if strings.Join(got, " ") != want {
			t.Errorf("the leaders of %s are %v, want %s", shards, got, want)
		}
	}
}
