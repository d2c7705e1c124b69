package command

import (
	"strings"
	"testing"
)

// TestInfoLikeLaterRedis checks commands that the redis-server of TestInfoLikeRedis does not have
// yet. The expected values are from COMMAND of Redis 8.0.6, and from the command files of later
// versions.
func TestInfoLikeLaterRedis(t *testing.T) {
	table := NewTable(Families()...)
	for _, want := range []string{
		"hexpire -6 write fast", "hpexpire -6 write fast", "hexpireat -6 write fast", "hpexpireat -6 write fast",
		"httl -5 readonly fast", "hpttl -5 readonly fast", "hexpiretime -5 readonly fast", "hpexpiretime -5 readonly fast",
		"hpersist -5 write fast", "hgetdel -5 write fast", "hgetex -5 write fast", "hsetex -6 write denyoom fast",
		"increx -2 write denyoom fast", "msetex -4 write denyoom movablekeys", "delex -2 write fast", "digest 2 readonly fast",
		"delifeq 3 write fast",
		"xdelex -5 write fast", "xackdel -6 write fast", "xnack -7 write fast", "xcfgset -2 write fast", "xidmprecord 5 write denyoom fast",
		"lmovem -5 write denyoom", "blmovem -6 write denyoom blocking",
		"sunioncard -3 readonly movablekeys", "sdiffcard -3 readonly movablekeys",
	} {
		name, _, _ := strings.Cut(want, " ")
		info := replyOf(t, InfoOf(table, [][]byte{[]byte(name)})).Elems[0].Elems
		got := info[0].Text + " " + info[1].Text
		for _, flag := range info[2].Elems {
			got += " " + flag.Text
		}
		if got != want {
			t.Errorf("COMMAND INFO %s begins with %s, want %s", name, got, want)
		}
	}
}
