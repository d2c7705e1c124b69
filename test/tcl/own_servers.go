package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Some units start their own servers, each with a configuration that the unit writes. They run
// src/redis-server in the folder of the suite, which in that case is a script that starts the
// server under test.

// The ports on which such servers listen.
const (
	ownPort  = 23100
	ownPorts = 800
)

func startsServers(unit string) bool {
	return slices.Contains([]string{"unit/acl", "unit/acl-v2"}, unit)
}

// installServer makes the suite use the program of a command line. The script prints its process ID
// as redis-server does, because the suite waits for that.
func installServer(tree, command string) error {
	program, _, _ := strings.Cut(command, " ")
	script := fmt.Sprintf("#!/bin/sh\necho \" PID: $$\"\nexec %s \"$@\" 2>&1\n", program)
	path := filepath.Join(tree, "src", "redis-server")
	if err := os.Remove(path); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(script), 0o755)
}
