package console

import (
	"strings"
	"testing"
)

// greenCount is the number of elements that claim that something works.
const greenCount = "document.querySelectorAll('.ok').length"

// withOutage loses two members while an address is selected, and then the node of the page.
func withOutage(t *testing.T, b *browser, command string) {
	first := start(t, command, "ams-1")
	second := start(t, command, "ams-2", "--join", first.Addr)
	third := start(t, command, "ams-3", "--join", first.Addr)
	b.load(first.console)
	b.refreshUntil(has("3 of 3 voters answer, 2 are needed. The group tolerates 1 more failure."))
	b.eval("getSelection().selectAllChildren(document.querySelectorAll('[data-title=Address] span')[1])")
	second.Kill()
	third.Kill()
	b.refreshUntil("!!document.querySelector('.top .summary.bad')")
	b.want(greenCount, 0.0)
	b.want("getSelection().toString()", second.Addr)

	second.Server, third.Server = second.MustRestart(t), third.MustRestart(t)
	b.refreshUntil("!!document.querySelector('.top .summary.ok')")
	first.Kill()
	b.refreshUntil(has("ams-1 has not responded since"))
	b.want(greenCount, 0.0)
	b.lacks("Reads and writes work")
	b.sees("Ask another member: ams-2 at " + second.Addr + ", ams-3 at " + third.Addr)
	b.shot("node-gone", widths[0])
}

func withLocalMember(t *testing.T, b *browser, command string) {
	voter := start(t, command, "ams-1")
	local := start(t, command, "web-1", "--join", voter.Addr, "--join-as", "local")
	const state = "[...document.querySelectorAll('td.state')].at(-1)"
	b.load(voter.console)
	b.refreshUntil(has("1 of 1 local members answer") + " && " + state + ".innerText.includes('healthy')")
	local.Kill()
	b.refreshUntil("!" + state + ".innerText.includes('healthy')")
	b.lacks("running")
	b.lacks("1 of 1 local members answer")
	b.refreshUntil(state + ".innerText.includes('absent')")
	b.want(state+".querySelectorAll('.ok').length", 0.0)
}

// withIdleCache checks that looking changes none of the statistics that the console shows.
func withIdleCache(t *testing.T, b *browser, command string) {
	first := start(t, command, "ams-1", "--slowlog-log-slower-than", "0")
	start(t, command, "ams-2", "--join", first.Addr, "--slowlog-log-slower-than", "0")
	c := first.dial(t)
	c.do("CLIENT", "SETNAME", "shop")
	c.do("SET", "greeting", "hello")
	c.do("GET", "absent")
	b.load(first.console + "#keys")
	b.search("greet")
	b.follow("greeting")
	b.follow("Slow")
	b.follow("Group")
	b.follow("Slow")
	b.refreshUntil(`/\bGET\b/.test(document.querySelector('.usage').innerText)`)
	b.want(`/console|SCAN|TYPE|INFO|SLOWLOG/.exec(document.querySelector('main').innerText)?.[0] ?? ''`, "")
	if stats := c.MustDo(t, "INFO", "stats").Text; !strings.Contains(stats, "keyspace_hits:0\r\nkeyspace_misses:1\r\n") {
		t.Errorf("the console has changed the hit ratio:\n%s", stats)
	}
}

// withLimitedUser compares what a user of all keys learns about their number and size with what
// users of some keys do.
func withLimitedUser(t *testing.T, b *browser, command string) {
	n := start(t, command, "ams-1")
	c := n.dial(t)
	c.repeat(776, "redis.call('SET', 'payroll:' .. i, 1)")
	for _, line := range []string{"SET app:1 x", "SELECT 3", "SETRANGE report 51200 x", "ACL SETUSER app on >secret ~app:* +@all",
		"ACL SETUSER tenant on >secret ~* db=3 +@all"} {
		c.do(strings.Fields(line)...)
	}
	b.load(n.console)
	b.sees("db0 777 ")
	b.want(`/db3\s1\s5\d kB/.test(document.querySelector('.databases').innerText)`, true)
	for _, width := range []int{390, 1280} {
		b.resize(width, false)
		b.shot("databases", width)
	}
	b.follow("db0")
	b.sees("All 777 keys")
	for _, user := range []string{"app", "tenant"} {
		b.click("document.getElementById('account')")
		b.logIn(user, "secret")
		b.follow("Group")
		b.sees("Reads and writes work")
		b.lacks("Databases")
		b.follow("Keys")
		b.want(has("app:1"), user == "app")
		b.lacks("777")
		b.lacks("payroll")
		for _, name := range []string{"keys", "group"} {
			b.want("fetch('"+name+"', { method: 'POST', body: '{}' }).then(r => r.text()).then(text => "+
				`/"(total|keys|scanned)":\d|payroll/.test(text))`, false)
		}
		b.load(n.console + "#keys&db=3")
		b.want(has("report string"), user == "tenant")
	}
}
