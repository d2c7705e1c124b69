package chaos

import (
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	bucketKeys  = 3
	bucketPause = 3 * time.Millisecond

	oneToken   = 1_000_000 // a token in the bucket's unit
	bucketFull = 20 * oneToken
	bucketRate = 25 // units for each microsecond, so tokens for each second
)

// buckets are token bucket rate limiters in a script, which clients of all nodes call. A call takes
// a token if there is one, and returns its sequence number, whether it was allowed, the tokens
// left, and the time. So the next call's answer is predictable. Calls without an answer leave gaps
// in the numbers, and each may have taken a token.
func buckets() workload {
	return workload{name: "buckets", clientsPerNode: 2, open: loadBucket, run: takeTokens, final: lastTokens, check: checkBuckets}
}

const (
	kindTake = "EVALSHA"

	bucketScript = `
local was, time = redis.call('HMGET', KEYS[1], 'n', 'left', 'at'), redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local n, left, passed = (was[1] or 0) + 1, was[2] or ARGV[1], now - (was[3] or now)
left = math.min(ARGV[1], left + passed * ARGV[2])
local allowed = 0
if left >= 1000000 then left, allowed = left - 1000000, 1 end
redis.call('HSET', KEYS[1], 'n', n, 'left', left, 'at', now)
return string.format('%d %d %d %d', n, allowed, left, now)`
)

// take is a call of the script. All nodes know it since one has loaded it.
func (tr *harness) take(n int) []string {
	return []string{kindTake, fmt.Sprintf("%x", sha1.Sum([]byte(bucketScript))), "1", tr.key("bucket", n%bucketKeys),
		fmt.Sprint(bucketFull), fmt.Sprint(bucketRate)}
}

func loadBucket(tr *harness, h *history, c *client) {
	tr.retryUntilAnswered(h, c, calm+" SCRIPT", []string{"SCRIPT", "LOAD", bucketScript})
}

func takeTokens(tr *harness, h *history, c *client) {
	for n := c.id; tr.running(); n++ {
		tr.ask(h, c, kindTake, tr.take(n))
		tr.wait(bucketPause)
	}
}

func lastTokens(tr *harness, h *history, c *client) {
	for n := range bucketKeys {
		tr.retryUntilAnswered(h, c, calm+" "+kindTake, tr.take(n))
	}
}

// taken is an answer of the script.
type taken struct {
	n, allowed, left, at int64
	op
}

func checkBuckets(ops []op) (wrong []string) {
	for key, list := range byArg(ops, 3) {
		maybe := 0
		var lost []op // applied, without a reply
		var all []taken
		for _, o := range list {
			x := taken{op: o}
			switch {
			case strings.HasPrefix(o.reply.Text, "NOSCRIPT"):
				wrong = append(wrong, fmt.Sprintf("%s: a node does not know the script: %s", key, o))
			case o.result == unknown:
				maybe++
			case o.result == applied:
				maybe, lost = maybe+1, append(lost, o)
			case !o.ok():
			default:
				if _, err := fmt.Sscan(o.reply.Text, &x.n, &x.allowed, &x.left, &x.at); err != nil {
					wrong = append(wrong, fmt.Sprintf("%s: %v: %s", key, err, o))
					continue
				}
				all = append(all, x)
			}
		}
		slices.SortStableFunc(all, func(a, b taken) int { return int(a.n - b.n) })
		if len(all) > 0 {
			last := all[len(all)-1]
			lost = slices.DeleteFunc(lost, func(o op) bool { return o.end >= last.begin })
			if last.n < int64(len(all)+len(lost)) && len(lost) > 0 {
				wrong = append(wrong, fmt.Sprintf("%s: one of these was not applied:\n%s", key, lines(lost)))
			}
		}
		for _, text := range checkBucket(all, int64(maybe)) {
			wrong = append(wrong, key+": "+text)
		}
	}
	return wrong
}

// checkBucket compares each answer with the one before.
func checkBucket(all []taken, maybe int64) (wrong []string) {
	say := func(format string, more ...any) { wrong = append(wrong, fmt.Sprintf(format, more...)) }
	var last, begun taken // begun is the one that began last
	for i, x := range all {
		if i == 0 {
			last = taken{left: bucketFull, at: x.at - 1}
		}
		if x.n == last.n {
			say("two calls were number %d:\n%s\n%s", x.n, last.op, x.op)
		}
		if x.at <= last.at {
			say("time did not go on:\n%s\n%s", last.op, x.op)
		}
		if x.end < begun.begin {
			say("number %d was answered before number %d was asked:\n%s\n%s", x.n, begun.n, x.op, begun.op)
		}
		missing := x.n - last.n - 1
		maybe -= missing
		limit := min(bucketFull, last.left+(x.at-last.at)*bucketRate)
		found := x.left + x.allowed*oneToken
		if found > limit || found < limit-missing*oneToken {
			say("there were %d before the call, want %d less up to %d tokens:\n%s\n%s", found, limit, missing, last.op, x.op)
		}
		if (x.allowed == 1) != (found >= oneToken) {
			say("it was let through or not, with %d before the call: %s", found, x.op)
		}
		if last = x; x.begin > begun.begin {
			begun = x
		}
	}
	if maybe < 0 {
		say("%d calls happened that nobody sent", -maybe)
	}
	return wrong
}

func TestBucketChecker(t *testing.T) {
	const call = " EVALSHA h 1 bucket 20000000 25 = "
	for _, test := range []struct{ name, history, want string }{
		{"tokens", `
			0 5 1` + call + `1 1 19000000 1000
			6 7 2` + call + `2 1 18025000 2000
			6 9 1` + call + `?
			8 9 2` + call + `4 1 16100000 5000`, ""},
		{"one too many", `
			0 5 1` + call + `1 1 19000000 1000
			6 7 2` + call + `2 1 19000000 2000`, "want"},
		{"one that was not sent", `
			0 5 1` + call + `1 1 19000000 1000
			6 7 2` + call + `3 1 17025000 2000`, "nobody sent"},
		{"one that was said to be applied", `
			0 5 1` + call + `APPLIED
			6 7 2` + call + `1 1 19000000 1000`, "was not applied"},
		{"the same twice", `
			0 5 1` + call + `1 1 19000000 1000
			6 7 2` + call + `1 1 19000000 1000`, "were number 1"},
		{"a refusal for no reason", `
			0 5 1` + call + `1 0 20000000 1000`, "let through or not"},
		{"an order that cannot be", `
			6 7 1` + call + `1 1 19000000 1000
			0 5 2` + call + `2 1 18025000 2000`, "before number"},
	} {
		if got := strings.Join(checkBuckets(parseHistory(t, test.history)), "\n"); !strings.Contains(got, test.want) || test.want == "" &&
			got != "" {
			t.Errorf("%s: said %q, want %q", test.name, got, test.want)
		}
	}
}
