package workloads

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// The scripts are written here, after the commands that the named libraries are known to send.

func jobQueues() []workload {
	// As BullMQ adds a job: it declares the queue's keys, and builds the job's own.
	const addJob = `
		local id = redis.call('INCR', KEYS[1])
		local job = 'bull:q:' .. id
		local options = cjson.decode(ARGV[1])
		redis.call('HSET', job, 'name', ARGV[2], 'data', ARGV[3], 'attempts', options.attempts, 'parent', KEYS[4])
		redis.call('SADD', KEYS[4] .. ':dependencies', job)
		redis.call('LPUSH', KEYS[2], id)
		redis.call('ZADD', 'bull:q:marker', 0, '0')
		redis.call('XADD', KEYS[3], 'MAXLEN', 10000, id .. '-1', 'event', 'added', 'jobId', id)
		redis.call('XADD', KEYS[3], 'MAXLEN', 10000, id .. '-2', 'event', 'waiting', 'jobId', id)
		return id`
	addJobs := func(n int) (list []command) {
		for i := range n {
			list = append(list, eval(addJob, fmt.Sprintf(`4 bull:q:id bull:q:wait bull:q:events bull:q:parent {"attempts":3} child%d %s`,
				i, text(200)))...)
		}
		return list
	}
	finished := func() []command {
		return slices.Concat(batches("ZADD completed", 100_000, "# #"), each(100_000, "HSET job:# data "+text(100)+" state done"))
	}
	const cleanJobs = `
		local ids = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', ARGV[1])
		for _, id in ipairs(ids) do
			if redis.call('HGET', 'job:' .. id, 'state') == 'done' then redis.call('DEL', 'job:' .. id, 'job:' .. id .. ':logs') end
		end
		for i = 1, #ids, 7000 do redis.call('ZREM', KEYS[1], unpack(ids, i, math.min(i + 6999, #ids))) end
		return #ids`
	return []workload{
		{name: "BullMQ flow with 10,000 children", short: true, request: func() []command { return multi(addJobs(10_000)) }},
		{name: "BullMQ cleans 90,000 finished jobs", data: finished, request: func() []command {
			return eval(cleanJobs, "1 completed 89999")
		}},
		{name: "a pipeline of scripts of which one is long", short: true, data: finished, request: func() []command {
			return slices.Concat(eval(cleanJobs, "1 completed 9"), eval(cleanJobs, "1 completed 50000"), addJobs(100),
				each(1, "ZCARD completed"))
		}},
		{name: "Sidekiq pushes 20,000 jobs of 2 kB", short: true, request: func() []command {
			return multi(each(1, "SADD queues default"), each(20_000, "LPUSH queue:default #"+text(2000)))
		}},
		{name: "RQ enqueues 20,000 jobs", request: func() []command {
			return multi(each(20_000, "SADD rq:queues default;HSET rq:job:# status queued data "+text(300)+
				";EXPIRE rq:job:# 500;RPUSH rq:queue #"))
		}},
		{name: "RQ fetches 20,000 jobs", data: func() []command { return each(20_000, "HSET rq:job:# status queued data "+text(50)) },
			request: func() []command { return multi(each(20_000, "HGETALL rq:job:#")) }},
		{name: "Laravel moves 200,000 delayed jobs", data: func() []command { return batches("ZADD delayed", 250_000, "# #"+text(100)) },
			request: func() []command {
				return eval(`
					local due = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', ARGV[1])
					redis.call('ZREMRANGEBYRANK', KEYS[1], 0, #due - 1)
					for i = 1, #due, 100 do
						redis.call('RPUSH', KEYS[2], unpack(due, i, math.min(i + 99, #due)))
						for j = i, math.min(i + 99, #due) do redis.call('RPUSH', KEYS[3], 1) end
					end
					return #due`, "3 delayed queue notify 199999")
			}},
		{name: "Celery restores 50,000 unacknowledged messages", data: func() []command {
			return slices.Concat(batches("HSET unacked", 50_000, "tag# "+text(500)), batches("ZADD unacked_index", 50_000, "# tag#"))
		}, request: func() []command {
			return multi(each(50_000, "HGET unacked tag#;ZREM unacked_index tag#;HDEL unacked tag#;RPUSH celery #"+text(500)))
		}},
		{name: "a queue of 200,000 jobs is retried", data: func() []command { return batches("RPUSH failed", 200_000, "job#") },
			request: func() []command {
				return eval("local n = 0 while redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) do n = n + 1 end return n", "2 failed waiting")
			}},
		{name: "an outbox adds 100,000 events to a long stream", data: func() []command {
			return each(150_000, "XADD events #-1 type old")
		},
			request: func() []command {
				return eval("for i = 1, 100000 do redis.call('XADD', KEYS[1], (200000 + i) .. '-1', 'type', 'new') end", "1 events")
			}},
	}
}

func limiters() []workload {
	window := func() []command { return batches("ZADD window", 300_000, "# request#") }
	return []workload{
		{name: "a sliding window loses 299,990 entries", short: true, data: window, request: func() []command {
			return each(1, "ZREMRANGEBYSCORE window 0 299989")
		}},
		{name: "a sliding window is trimmed in MULTI", short: true, data: window, request: func() []command {
			return multi(each(1, "ZREMRANGEBYSCORE window 0 49999;ZADD window 300000 now;ZCARD window;EXPIRE window 600"))
		}},
		{name: "a sliding window is trimmed in a pipeline that has filled it", request: func() []command {
			return slices.Concat(window(), each(1, "ZREMRANGEBYSCORE window 0 249999;ZADD window 1 late;ZCARD window"))
		}},
		{name: "100,000 fixed windows are counted", request: func() []command {
			return multi(each(100_000, "INCR limit:#;EXPIRE limit:# 600"))
		}},
		{name: "100,000 token buckets are refilled", data: func() []command { return each(100_000, "HSET bucket:# tokens 3 at 100") },
			request: func() []command {
				return eval(`
					for i = 0, 99999 do
						local b = redis.call('HMGET', 'bucket:' .. i, 'tokens', 'at')
						redis.call('HSET', 'bucket:' .. i, 'tokens', math.min(10, b[1] + (ARGV[1] - b[2]) * 2), 'at', ARGV[1])
					end`, "0 102")
			}},
		{name: "ten million increments", request: func() []command {
			return eval("for i = 1, 10000000 do redis.call('INCR', KEYS[1]) end", "1 n")
		}},
	}
}

func caches() []workload {
	entries := func(n int) func() []command {
		return func() []command {
			return append(batches("MSET", n, "cache:user:# "+text(20)), each(10, "SET other:# 1")...)
		}
	}
	const deleteByPattern = "local k = redis.call('KEYS', ARGV[1]) for i = 1, #k do redis.call('DEL', k[i]) end return #k"
	return []workload{
		{name: "KEYS and DEL of 400,000 keys", short: true, data: entries(400_000), request: func() []command {
			return eval(deleteByPattern, "0 cache:*")
		}},
		{name: "KEYS and DEL of 1,000,000 keys", data: entries(1_000_000),
			request: func() []command { return eval(deleteByPattern, "0 cache:*") }},
		{name: "SCAN and UNLINK of 200,000 keys", data: entries(200_000), request: func() []command {
			return eval(`
				local cursor = '0'
				repeat
					local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 1000)
					if #page[2] > 0 then redis.call('UNLINK', unpack(page[2])) end
					cursor = page[1]
				until cursor == '0'
				return redis.call('DBSIZE')`, "0 cache:*")
		}},
		{name: "a tag with 200,000 keys is invalidated", data: func() []command {
			return append(entries(200_000)(), batches("SADD tag", 200_000, "cache:user:#")...)
		},
			request: func() []command {
				return eval("for _, k in ipairs(redis.call('SMEMBERS', KEYS[1])) do redis.call('DEL', k) end return "+
					"redis.call('DEL', KEYS[1])", "1 tag")
			}},
		{name: "delete_many of 300,000 keys", data: entries(300_000), request: func() []command {
			return one("DEL", 300_000, "cache:user:#")
		}},
		{name: "MSET of 300,000 keys", request: func() []command { return one("MSET", 300_000, "cache:# v#") }},
		{name: "a cache is flushed and warmed in MULTI", short: true, data: entries(10_000), request: func() []command {
			return multi(each(1, "FLUSHDB"), each(50_000, "SETEX page:# 600 #"+text(1000)))
		}},
		{name: "a script fills a quarter of the memory", request: func() []command {
			return eval("for i = 1, 1800000 do redis.call('SET', 'key:' .. i, ARGV[1]) end", "0 "+text(50))
		}},
		{name: "a set of 300,000 members replaces another", short: true, data: func() []command {
			return batches("SADD ids", 100_000, "old#")
		},
			request: func() []command {
				return multi(one("SADD ids:new", 300_000, "id#"), each(1, "RENAME ids:new ids;EXPIRE ids 600"))
			}},
		{name: "a JSON document of 12 MB is updated", short: true, data: func() []command {
			return eval(`
				local rows = {}
				for i = 1, 100000 do rows[i] = '[' .. i .. ',"' .. ARGV[1] .. '"]' end
				redis.call('SET', KEYS[1], '[' .. table.concat(rows, ',') .. ']')`, "1 doc "+text(110))
		}, request: func() []command {
			return eval(`
				local rows = cjson.decode(redis.call('GET', KEYS[1]))
				for _, row in ipairs(rows) do row[1] = row[1] + 1 end
				return redis.call('SET', KEYS[1], cjson.encode(rows))`, "1 doc")
		}},
		{name: "a page of 1 MB is built by concatenation", request: func() []command {
			return eval("local s = '' for i = 1, 5000 do s = s .. ARGV[1] end redis.call('SET', KEYS[1], s) return #s", "1 page "+text(200))
		}},
	}
}

func analytics() []workload {
	positions := func() (list []command) {
		rng := rand.New(rand.NewPCG(1, 1))
		for i := range 50_000 {
			list = append(list, command{
				"GEOADD", "drivers", fmt.Sprint(13 + rng.Float64()*.3), fmt.Sprint(52 + rng.Float64()*.3), fmt.Sprint("d", i),
			})
		}
		return list
	}
	const rank = `
		local scores = redis.call('HGETALL', KEYS[1])
		local rows = {}
		for i = 1, #scores, 2 do rows[#rows + 1] = {scores[i], scores[i + 1] * 7919 % 1000003} end
		table.sort(rows, function(a, b) return a[2] > b[2] end)
		return {rows[1][1], rows[#rows][1]}`
	scores := func() []command { return batches("HSET scores", 200_000, "user# #") }
	return []workload{
		{name: "200 searches of places and a write", short: true, data: positions, request: func() []command {
			return multi(each(200, "GEOSEARCH drivers FROMLONLAT 13.15 52.15 BYRADIUS 3 km ASC COUNT 10 WITHDIST"),
				each(1, "INCR searches"))
		}},
		{name: "visitors of 365 weeks", short: true, data: func() []command {
			return eval("for d = 0, 371 do for i = 1, 3000, 500 do local v = {} for j = 1, 500 do v[j] = d * 1000 + i + j end "+
				"redis.call('PFADD', 'day:' .. d, unpack(v)) end end", "0")
		}, request: func() []command {
			var counts []command
			for d := range 365 {
				counts = append(counts, one("PFCOUNT", 7, "#")...)
				for i := range 7 {
					counts[d][1+i] = fmt.Sprint("day:", d+i)
				}
			}
			return multi(counts)
		}},
		{name: "retention of 100 cohorts in bitmaps of 1 MB", data: func() []command {
			return each(100, "SETBIT day:# 8000000 1;SETBIT day:# 1# 1")
		},
			request: func() []command { return multi(each(100, "BITOP OR seen seen day:#;BITCOUNT seen")) }},
		{name: "a union of 300,000 scores", short: true, data: func() []command {
			return slices.Concat(batches("ZADD a", 300_000, "# user#"), batches("ZADD b", 100_000, "1 user#"))
		}, request: func() []command { return each(1, "ZUNIONSTORE total 2 a b") }},
		{name: "200,000 rows are sorted with a comparator", data: scores, request: func() []command { return eval(rank, "1 scores") }},
		{name: "200,000 rows are sorted by a read-only script", data: scores, request: func() []command {
			return []command{{"EVAL_RO", rank, "1", "scores"}}
		}},
		{name: "a Bloom filter of 32 MB gets 200,000 bits", data: func() []command { return each(1, "SETBIT filter 268435455 1") },
			request: func() []command {
				return eval("for i = 1, 200000 do redis.call('SETBIT', KEYS[1], i * 7919 % 268435399, 1) end", "1 filter")
			}},
	}
}
