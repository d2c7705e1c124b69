package server

import (
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestMain(m *testing.M) { os.Exit(process.Run(m)) }
