package clients

import "testing"

func TestUserWithSomeDatabases(t *testing.T) {
	c := startNode(t).as(t, "db=2,1 (db=3 ~pub* +get +select)")
	const refused = "NOPERM No permissions to access database"
	for _, step := range [][2]string{
		{"ACL LIST", "db=1,2 +@all"}, {"ACL GETUSER u", "db=3"}, {"ACL SETUSER u db=-1", "out of range"},
		{"ACL SETUSER u db=1,", "Syntax error"},
		{"PING", "PONG"}, {"GET k", refused}, {"KEYS *", refused}, {"WATCH k", refused}, {"AT 1 GET k", refused}, {"SELECT 0", refused},
		{`EVAL_RO "return redis.call('get','k')" 0`, "database"},
		{"MULTI", "OK"}, {"SELECT 1", "QUEUED"}, {"SET k v", "QUEUED"}, {"EXEC", "[OK OK]"},
		{"COPY k k DB 2", "1"}, {"COPY k k DB 2 DB 0", refused}, {"MOVE k 0", refused}, {"SWAPDB 1 0", refused}, {"FLUSHALL", refused},
		{"MONITOR", refused},
		{`EVAL "redis.call('select',0)" 0`, "can't access this database"}, {`EVAL "return redis.call('append','k','w')" 0`, "2"},
		{"XRANGE __changes__ - +", "NOPERM"}, {"LEASE GRANT 100000 ID 7", "7"}, {"LEASE ATTACH 7 k", "1"}, {"LEASE TTL 7 KEYS", "NOPERM"},
		{"LEASE REVOKE 7", "NOPERM"},
		{"MULTI", "OK"}, {"SELECT 3", "QUEUED"}, {"SET k v", "QUEUED"}, {"EXEC", "NOPERM"}, {"GET pub", "nil"}, {"GET k", "NOPERM"},
		{"ACL SETUSER u resetdbs", "OK"}, {"SELECT 1", refused}, {"ACL SETUSER u alldbs", "OK"}, {"SELECT 0", "OK"},
	} {
		t.Log(step[0])
		c.lines(step[0])
		c.gets(step[1])
	}
}
