package acl_test

import (
	"bytes"
	"fmt"

	"github.com/redoubt-db/redoubt/acl"
)

func Example() {
	commands := acl.NewCommands([]acl.Command{{Name: "get", Categories: acl.Read}})
	user, err := acl.ParseUser("app on nopass ~page:* resetchannels -@all +@read")
	if err != nil {
		panic(err)
	}
	rights := commands.Rights(user) // once for each change of the user

	id, _ := commands.ID("get")
	for _, line := range []string{"GET page:1", "GET secret"} {
		result := rights.Judge(id, bytes.Fields([]byte(line)), []acl.Use{{At: 1, For: acl.ReadKey}})
		fmt.Println(line, result == acl.Verdict{})
	}
	// Output:
	// GET page:1 true
	// GET secret false
}
