package server

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// The expected replies in this file are those of redis-server 7.4, but for the flags in ACL LIST.

func TestAnnouncedVersion(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	for _, version := range []string{"7.4.0", "6.2.14"} {
		if version != "7.4.0" {
			c.Want("CONFIG SET announce-redis-version "+version, "OK")
		}
		c.Contains("HELLO 2", `"`+version+`"`)
		c.Contains("INFO server", "redis_version:"+version+"\r\n")
		c.Want(`EVAL "return redis.REDIS_VERSION" 0`, `"7.4.0"`)
	}
	for _, wrong := range []string{`""`, "7.4", "7.4.0.1", "7.4.x", "7.256.0", `"7.4.0\r\nrole:slave"`} {
		c.Contains("CONFIG SET announce-redis-version "+wrong, "three numbers")
	}
}

func TestSmallSetsAreListpacks(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	is := func(key, encoding string) {
		t.Helper()
		c.Want("OBJECT ENCODING "+key, `"`+encoding+`"`)
		if whole := strings.HasPrefix(c.Run("SSCAN "+key+" 0 COUNT 1"), `1) "0"`); whole != (encoding == "listpack") {
			t.Errorf("SSCAN of a %s returns all members at once: %t", encoding, whole)
		}
	}
	c.Run(`EVAL "for i = 1, 128 do redis.call('SADD', 'many', 'm' .. i) end" 0`)
	is("many", "listpack")
	c.Contains("SSCAN many 0 COUNT 1", "128) ")
	c.Run("SADD many m129")
	is("many", "hashtable")
	c.Run("SADD long a b " + strings.Repeat("x", 64))
	is("long", "listpack")
	c.Run("SADD long " + strings.Repeat("x", 65))
	is("long", "hashtable")
	c.Want("CONFIG SET set-max-listpack-entries 4 set-max-listpack-value 65", "OK")
	c.Run("SUNIONSTORE copy long")
	is("copy", "listpack")
	c.Run("SADD copy c")
	is("copy", "hashtable")
}

// TestScanOfAShrinkingSet checks that an iteration does not start again when its set becomes small.
func TestScanOfAShrinkingSet(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	c.Want(`EVAL "for i = 1, 129 do redis.call('SADD', 's', 'm' .. i) end
		local first = redis.call('SSCAN', 's', 0, 'COUNT', 100)
		redis.call('SREM', 's', first[2][1])
		return #first[2] + #redis.call('SSCAN', 's', first[1], 'COUNT', 100)[2]" 0`, "(integer) 129")
}

func TestSmallListsAreListpacks(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	for _, l := range []struct {
		size       int
		item       string
		fit, large int
	}{
		{3, "a", 3, 4},
		{0, "a", 1, 2},
		{128, strings.Repeat("x", 100), 79, 80},
		{-1, strings.Repeat("x", 100), 39, 40},
		{-2, strings.Repeat("x", 200), 40, 41},
		{-2, "1000000", 1636, 1638},
		{-5, "1", 32764, 32766},
	} {
		c.Want(fmt.Sprint("CONFIG SET list-max-listpack-size ", l.size), "OK")
		for n, want := range map[int]string{l.fit: `"listpack"`, l.large: `"quicklist"`} {
			c.Run(fmt.Sprintf(`EVAL "redis.call('DEL', 'l') for i = 1, ARGV[1] do redis.call('RPUSH', 'l', ARGV[2]) end" 0 %d %s`,
				n, l.item))
			if got := c.Run("OBJECT ENCODING l"); got != want {
				t.Errorf("%d items of %d bytes with the size %d are a %s, want %s", n, len(l.item), l.size, got, want)
			}
		}
	}
}

func TestUsersAreShownAsGiven(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	for _, step := range [][2]string{
		{"+@set +@hash -@geo +get -hset", "-@all +@set +@hash -@geo +get -hset"},
		{"+@all +get", "+@all +get"},
		{"-@all +get +@string -@read +get +select|0 +memory -memory|doctor +memory|doctor +select|1 +select|0",
			"-@all +@string -@read +get +memory +memory|doctor +select|1 +select|0"},
		{"+select -memory", "-@all +@string -@read +get +select -memory"},
	} {
		c.Want("ACL SETUSER u "+step[0], "OK")
		c.Contains("ACL GETUSER u", `"`+step[1]+`"`, `"sanitize-payload"`)
		c.Contains("ACL LIST", "user u off resetchannels "+step[1]+`"`)
	}
	for _, user := range []string{"a", "b", "a"} {
		c.Contains("AUTH "+user+" wrong", "WRONGPASS")
	}
	want := regexp.MustCompile(`(?s)"a".*"entry-id"\n.* 0\n.*"timestamp-created".*"timestamp-last-updated".*"b".*"entry-id"\n[^\n]* 1\n`)
	if got := c.Run("ACL LOG"); !want.MatchString(got) {
		t.Errorf("ACL LOG = %s", got)
	}
}

func TestValkeySubcommands(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	c.Want("CLIENT CAPA redirect unknown", "OK")
	c.Contains("CLIENT CAPA", "wrong number of arguments")
	hash := c.Run(`SCRIPT LOAD "return 1"`)
	c.Want("SCRIPT SHOW "+strings.ToUpper(hash), `"return 1"`)
	c.Want("SCRIPT SHOW short", "(error) NOSCRIPT No matching script.")
	c.Run("SCRIPT FLUSH")
	c.Want("SCRIPT SHOW "+hash, "(error) NOSCRIPT No matching script.")
}
