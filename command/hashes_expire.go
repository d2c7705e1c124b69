package command

import "github.com/redoubt-db/redoubt/resp"

// ExpireFields names the internal command "max key [key ...]". It deletes at most max expired
// fields from hashes in the request's database.
const ExpireFields = " EXPIRE-FIELDS"

// fieldExpiryCommands declares the command that the leader proposes when hash fields have expired.
func fieldExpiryCommands() []Spec {
	return []Spec{
		{Name: ExpireFields, SinceVersion: "redoubt", DocGroup: "redoubt",
			Syntax:     "max key [key ...]",
			Summary:    "End fields past their deadlines.",
			Complexity: "O(M log N) for M expired fields, of N in the hash.",
			Arity:      AtLeast(3), Keys: KeysFromTo(2, -1, 1), Flags: Internal | RealStoreOnly,
			Write: expireFields},
	}
}

func expireFields(c *WriteCall) (resp.Value, error) {
	remaining, err := c.Int(1)
	if err != nil {
		return resp.None, err
	}
	for _, key := range c.From(2) {
		if remaining <= 0 {
			break
		}
		remaining -= int64(c.Tx.DeleteExpiredFields(key, int(remaining)))
	}
	return resp.OK(), nil
}
