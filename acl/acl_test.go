package acl

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
)

// smallTable is a small table of commands.
func smallTable() *Commands {
	return NewCommands([]Command{
		{Name: "get", Categories: Read | String | Fast}, {Name: "set", Categories: Write | String | Slow},
		{Name: "mget", Categories: Read | String | Fast},
		{Name: "touch", Categories: Read | Keyspace | Fast}, {Name: "publish", Categories: PubSub | Fast},
		{Name: "psubscribe", Categories: PubSub | Slow},
		{Name: "select", Categories: Connection | Fast}, {Name: "ping", Categories: Connection | Fast},
		{Name: "debug", Categories: Admin | Dangerous | Slow},
		{Name: "config", Categories: Slow, Sub: []Command{
			{Name: "get", Categories: Admin | Dangerous | Slow}, {Name: "set", Categories: Admin | Dangerous | Slow},
			{Name: "help", Categories: Slow},
		}},
	})
}

// TestUsers runs the cases in testdata/users.txt, which documents its own format.
func TestUsers(t *testing.T) {
	text, err := os.ReadFile("testdata/users.txt")
	if err != nil {
		t.Fatal(err)
	}
	rules := Rules{Commands: smallTable()}
	var user *User
	var asked, got string
	for number, line := range strings.Split(string(text), "\n") {
		call := ""
		switch {
		case line == "" || line[0] == '#' && asked == "":
			continue
		case line == "NEW":
			user = rules.NewUser("u")
			continue
		case line[0] == '>' || line[0] == '?':
			call = line
		}
		if call == "" {
			if asked == "" || line != got {
				t.Errorf("line %d: %s\n gives %s\n want  %s", number+1, asked, got, line)
			}
			asked = ""
			continue
		}
		asked = call
		words, err := split(call[1:])
		if err != nil {
			t.Fatalf("line %d: %v", number+1, err)
		}
		if call[0] == '?' {
			got = checkCall(rules.Commands, user, words)
			continue
		}
		next, err := rules.Set(user, texts(words))
		if err != nil {
			got = err.Error()
			continue
		}
		user = next
		got = strings.TrimPrefix(user.String(), "u ")
	}
}

func texts(words []ruleWord) (list []string) {
	for _, w := range words {
		list = append(list, w.unquoted)
	}
	return list
}

// checkCall checks a command that is written as in testdata/users.txt.
func checkCall(c *Commands, u *User, words []ruleWord) string {
	id, known := c.ID(strings.ToLower(words[0].unquoted))
	if !known {
		return "unknown"
	}
	var args [][]byte
	var uses []Use
	for i, w := range words {
		how, name, marked := strings.Cut(w.unquoted, ":")
		access, is := map[string]Access{
			"R": ReadKey, "W": WriteKey, "RW": ReadKey | WriteKey, "K": 0, "C": Channel, "P": Pattern, "ALL": EveryKey,
		}[how]
		if !marked || !is {
			name = w.unquoted
		} else {
			uses = append(uses, Use{i, access})
		}
		args = append(args, []byte(name))
	}
	rights := c.Rights(u)
	if rights == nil {
		return "yes"
	}
	v := rights.Judge(id, args, uses)
	return map[Missing]string{Nothing: "yes", CommandPermission: "no command", KeyPermission: fmt.Sprint("no key ", v.At),
		ChannelPermission: fmt.Sprint("no channel ", v.At), EveryKeyPermission: fmt.Sprint("not all keys ", v.At)}[v.Missing]
}

// TestCommandRules compares a selector's list, from which redundant rules are dropped, with the
// list of all rules that were set.
func TestCommandRules(t *testing.T) {
	c := smallTable()
	names := []string{"@all", "@read", "@string", "@slow", "@admin", "@connection", "get", "set", "config", "config|get", "config|help",
		"select", "select|0", "select|1", "debug|a"}
	r := rand.New(rand.NewPCG(7, 0))
	for range 5000 {
		var said []string
		u := Rules{Commands: c}.NewUser("u")
		for range 1 + r.IntN(8) {
			name := names[r.IntN(len(names))]
			sign := "+"
			if r.IntN(2) == 0 && !strings.HasPrefix(name, "select|") && !strings.HasPrefix(name, "debug|") {
				sign = "-"
			}
			said = append(said, sign+name)
		}
		u, err := Rules{Commands: c}.Set(u, said)
		if err != nil {
			t.Fatal(said, err)
		}
		for _, call := range []string{"get x", "set x", "mget x", "select 0", "select 1", "select 2", "debug a", "debug b", "config|get x",
			"config|set x", "config|help", "ping"} {
			if got, want := checkCall(c, u, calls(t, call)) == "yes", allowedByLastRule(c, said, call); got != want {
				t.Fatalf("%s, kept as %s: %s is allowed: %v, want %v", said, u, call, got, want)
			}
		}
		again, err := ParseUser(u.String())
		if err != nil || again.String() != u.String() {
			t.Fatalf("%s is read as %v, %v", u, again, err)
		}
	}
}

func calls(t *testing.T, line string) []ruleWord {
	words, err := split(line)
	if err != nil {
		t.Fatal(err)
	}
	return words
}

// allowedByLastRule is the reference model: the last rule that names a command decides.
func allowedByLastRule(c *Commands, said []string, call string) bool {
	name, arg, _ := strings.Cut(call, " ")
	id := c.idsByName[name]
	for _, rule := range slices.Backward(said) {
		word := rule[1:]
		container, _, _ := strings.Cut(name, "|")
		category, _ := CategoryNamed(strings.TrimPrefix(word, "@"))
		if word == "@all" || word == name || word == container || word[0] == '@' && c.entries[id].categories&category != 0 ||
			word == name+"|"+arg && c.idsByName[word] == 0 {
			return rule[0] == '+'
		}
	}
	return false
}

func TestReadFile(t *testing.T) {
	rules := Rules{Commands: smallTable()}
	users, err := rules.ReadFile("x", "\ufeffuser a on >pw (+get ~x)\r\n\n  user b on \"~x y\"\nuser c nopass")
	if err != nil || len(users) != 3 ||
		users[0].String() != "a on #30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4 resetchannels -@all (~x "+
			"resetchannels -@all +get)" ||
		users[1].String() != `b on "~x y" resetchannels -@all` {
		t.Errorf("users %v, %v", users, err)
	}
	_, err = rules.ReadFile("x", "user a on\n#comment\nuser c on +nosuch ~x ~* ~y foo\nuser d (~x\nfoo\nuser a\nuser\nuser f on \"~x\n")
	want := "x:3: Error in applying operation '+nosuch': Unknown command " +
		"or category name in ACL. " +
		"x:3: " + ErrAllKeys.Error() + ". x:3: Syntax error. x:4: Unmatched parenthesis in selector definition. x:5 should start with " +
		"user keyword followed by the username. " +
		"WARNING: Duplicate user 'a' found on line 6. x:7 should start with user keyword followed by the username. x:8: " +
		"unbalanced quotes. " +
		"WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
	if err == nil || err.Error() != want {
		t.Errorf("the errors are\n%v, want\n%s", err, want)
	}
}

func TestReadsAll(t *testing.T) {
	c := smallTable()
	for _, q := range []struct {
		rules, pattern string
		want           bool
	}{
		{"+get ~a*", "abc", true}, {"+get ~a*", "ab*", true}, {"+get ~a*", "a*", true}, {"+get ~a*", "*", false},
		{"+get ~a*", "b*", false}, {"+get ~ab*", "a*", false},
		{"+get %W~a*", "abc", false}, {"+get %R~a*", "abc", true}, {"+get ~a?c", "a?c", true}, {"+get ~a?c", "a*", false},
		{"+get ~a?c", "abc", true},
		{"+get %R~*", "*", true}, {"+get ~*", "*", true}, {"+set ~*", "*", false}, {"+get ~a* (+set ~*)", "*", false},
		{"+set (+get ~*)", "*", true}, {"+get ~a*", "[ab]*", false},
	} {
		u, err := Rules{Commands: c}.Set(Rules{}.NewUser("u"), strings.Fields(q.rules))
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Rights(u).ReadsAll(c.idsByName["get"], nil, []byte(q.pattern)); got != q.want {
			t.Errorf("%s may read all of %s: %v, want %v", q.rules, q.pattern, got, q.want)
		}
	}
}

func TestPasswords(t *testing.T) {
	rules := Rules{Commands: smallTable()}
	u, err := rules.Set(rules.NewUser("u"), []string{">a", ">b"})
	if err != nil || u.Admits([]byte("a")) {
		t.Errorf("a user that is off logs in, %v", err)
	}
	if u, _ = rules.Set(u, []string{"on"}); !u.Admits([]byte("a")) || !u.Admits([]byte("b")) || u.Admits([]byte("c")) || u.Admits(nil) ||
		u.Open() {
		t.Error("passwords a and b are not those that log in")
	}
	if u, _ = rules.Set(u, []string{"nopass"}); !u.Admits(nil) || !u.Open() {
		t.Error("nopass asks for a password")
	}
	if d := NewDefault(); d.String() != "default on nopass ~* &* +@all" || smallTable().Rights(d) != nil {
		t.Errorf("the default user is %s", d)
	}
}

// FuzzSet: a user that Set accepts can be written and read again, and means the same.
func FuzzSet(f *testing.F) {
	f.Add("on ~a +get", "(+set %W~b)")
	f.Add(`"~a b" &x`, "-@all +select|0")
	f.Add("+@all -config|get", `("~a b" reset)`)
	c := smallTable()
	f.Fuzz(func(t *testing.T, a, b string) {
		rules := Rules{Commands: c}
		u := rules.NewUser("u")
		for _, word := range append(strings.Fields(a), a, b) {
			if next, err := rules.Set(u, []string{word}); err == nil {
				u = next
			}
		}
		again, err := ParseUser(u.String())
		if err != nil || again.String() != u.String() {
			t.Fatalf("%q is read as %v, %v", u, again, err)
		}
		fromFile, err := rules.ReadFile("", "user "+u.String())
		if err != nil || len(fromFile) != 1 || fromFile[0].String() != u.String() {
			t.Fatalf("%q in a file is %v, %v", u, fromFile, err)
		}
		one, other := c.Rights(u), c.Rights(again)
		if one == nil || other == nil {
			if one != other {
				t.Fatalf("%q is unrestricted once", u)
			}
			return
		}
		for id := range c.entries {
			args := [][]byte{nil, []byte(a), []byte(b)}
			uses := []Use{{1, ReadKey}, {2, Channel}}
			if v, w := one.Judge(id, args, uses), other.Judge(id, args, uses); v != w {
				t.Fatalf("%q: %s is judged %v, and once read again %v", u, c.entries[id].name, v, w)
			}
		}
	})
}

// BenchmarkCheck measures the check of a GET for a user with ten patterns, of which the last one
// matches.
func BenchmarkCheck(b *testing.B) {
	c := smallTable()
	var words []string
	for i := range 10 {
		words = append(words, fmt.Sprintf("~app%d:*", i))
	}
	u, err := Rules{Commands: c}.Set(Rules{}.NewUser("u"), append(words, "+get"))
	if err != nil {
		b.Fatal(err)
	}
	rights, id, args := c.Rights(u), c.idsByName["get"], [][]byte{[]byte("GET"), []byte("app9:key")}
	uses := []Use{{1, ReadKey}}
	for b.Loop() {
		if rights.Judge(id, args, uses).Missing != Nothing {
			b.Fatal("refused")
		}
	}
}

// The group stores a user as its line. Each sequence of up to four rules must give one that can be
// read again.
func TestLineOfAnyPatternsIsReadable(t *testing.T) {
	words := strings.Fields("~* %R~* %W~* ~a %R~a %W~a %R~b resetkeys &* &a resetchannels")
	rules := Rules{Commands: smallTable()}
	var extend func(given []string)
	extend = func(given []string) {
		u, err := rules.Set(rules.NewUser("u"), append(given, "("+strings.Join(given, " ")+")"))
		if err != nil {
			return
		}
		if again, err := ParseUser(u.String()); err != nil || again.String() != u.String() {
			t.Fatalf("%q gives %q, which is read as %v, %v", given, u, again, err)
		}
		if len(given) == 4 {
			return
		}
		for _, word := range words {
			extend(append(slices.Clip(given), word))
		}
	}
	extend(nil)
}
