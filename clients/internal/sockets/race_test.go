package sockets

import _ "github.com/redoubt-db/redoubt/test/race" // for `make race-quick`
