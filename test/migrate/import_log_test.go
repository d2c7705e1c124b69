package migrate

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// describeKeys returns the type, the deadline and the content of every key of two databases.
const describeKeys = `
local read = {string = {'GET'}, list = {'LRANGE', 0, -1}, set = {'SCARD'}, zset = {'ZRANGE', 0, -1, 'WITHSCORES'},
	hash = {'HLEN'}, stream = {'XRANGE', '-', '+'}}
local all = {}
for db = 0, 1 do
	redis.call('SELECT', db)
	local keys = redis.call('KEYS', '*')
	table.sort(keys)
	for _, key in ipairs(keys) do
		local kind = redis.call('TYPE', key).ok
		local content = redis.call(read[kind][1], key, unpack(read[kind], 2))
		table.insert(all, {db, key, kind, redis.call('PEXPIRETIME', key), content})
	end
end
return all`

// randomWrite returns a command of which Redis may refuse some, for the type of their key.
func randomWrite(rng *rand.Rand) []string {
	forms := []string{
		"SET KEY N PX 300", "APPEND KEY N", "RPUSH KEY N", "SADD KEY N", "ZADD KEY N N", "HSET KEY N N", "XADD KEY * f N",
		"PEXPIRE KEY 300", "PEXPIRE KEY 300", "EXPIRE KEY 3600", "PERSIST KEY", "RENAME KEY OTHER", "COPY KEY OTHER REPLACE", "MOVE KEY 1",
	}
	values := strings.NewReplacer("KEY", fmt.Sprint("key", rng.IntN(100)), "OTHER", fmt.Sprint("key", rng.IntN(100)))
	words := strings.Fields(values.Replace(forms[rng.IntN(len(forms))]))
	for i := range words {
		if words[i] == "N" {
			words[i] = fmt.Sprint(rng.IntN(1000))
		}
	}
	return words
}

// The short deadlines have passed when the file is imported, and later commands have extended some.
func TestImportOfLogGivesTheKeysOfRedis(t *testing.T) {
	need.Program(t, "redis-server")
	program := process.MustBuild(t)
	for seed := range uint64(2) {
		rng := rand.New(rand.NewPCG(seed, 0))
		redisDir := t.TempDir()
		redis := process.MustStart(t, "redis-server --port {port} --dir {dir} --appendonly yes --appendfsync always",
			process.MustPort(t), redisDir)
		source := wire.MustDial(t, redis.Addr)
		defer source.Close()
		for half := range 2 {
			source.MustDo(t, "MULTI")
			for range 400 {
				source.MustDo(t, randomWrite(rng)...)
			}
			source.MustDo(t, "EXEC")
			if seed == 1 && half == 0 { // the first deadlines are then in the dump that begins the log
				source.MustDo(t, "BGREWRITEAOF")
			}
		}
		source.MustDo(t, "SET", "last", "x", "PX", "300")
		process.Await(t, "the short deadlines have passed", func() bool {
			isRewritten := strings.Contains(source.MustDo(t, "INFO", "persistence").Text, "aof_rewrite_in_progress:0")
			return isRewritten && source.MustDo(t, "EXISTS", "last").Int == 0
		})
		want := source.MustDo(t, "EVAL", describeKeys, "0").String()

		const serve = " --port {port} --dir {dir} --ballast-size 0"
		log, dir := filepath.Join(redisDir, "appendonlydir"), filepath.Join(t.TempDir(), "data")
		running := process.MustServe(t, program+serve)
		for _, target := range [][]string{{"--to", running.Addr}, {"--dir", dir}} {
			if out, err := exec.Command(program, "import", "--from", log, target[0], target[1]).CombinedOutput(); err != nil {
				t.Fatalf("import %s: %v\n%s", target[0], err, out)
			}
		}
		filled := process.MustStart(t, program+serve, process.MustPort(t), dir)
		for i, address := range []string{running.Addr, filled.Addr} {
			c := wire.MustDial(t, address)
			defer c.Close()
			if got := c.MustDo(t, "EVAL", describeKeys, "0").String(); got != want {
				t.Errorf("%s gives\n%s\nand Redis has\n%s", []string{"--to", "--dir"}[i], got, want)
			}
		}
	}
}
