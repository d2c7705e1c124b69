package pause

import _ "github.com/redoubt-db/redoubt/test/lib/race" // for `make race-quick`
