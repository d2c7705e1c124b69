package embed

import (
	"bufio"
	"fmt"
	"log"
	"log/slog"
	"net"
	"os"
	"path/filepath"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/server"
)

// A node takes the arguments of the program redoubt. This one serves a unix socket only; any client
// library connects to it.
func Example() {
	dir, err := os.MkdirTemp("", "embed")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "socket")

	set, _, err := conf.Load([]string{"--dir", filepath.Join(dir, "data"), "--port", "0", "--unixsocket", socket}, nil)
	if err != nil {
		log.Fatal(err)
	}
	node, err := server.Open(server.Options{Conf: set, Log: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	client, err := net.Dial("unix", socket)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fmt.Fprint(client, "SET greeting hello\r\nGET greeting\r\n")
	replies := bufio.NewScanner(client)
	for range 3 {
		replies.Scan()
		fmt.Println(replies.Text())
	}
	// Output:
	// +OK
	// $5
	// hello
}
