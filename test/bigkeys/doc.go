// Package bigkeys measures with real servers how long a large command makes other clients wait, how
// long it takes compared with redis-server, and how much memory it needs. commands.txt lists the
// commands.
//
//	make suite NAME=bigkeys RUN=Commands ARGS="-measure -elements 1000000"
//	make suite NAME=bigkeys RUN=Commands ARGS="-measure -commands 'COPY|^ZUNION'"
//	make suite NAME=bigkeys RUN=Commands ARGS="-measure -commands @tour -nodes 3"  # one of each kind
//	make suite NAME=bigkeys SKIP=Commands ARGS=-measure  # freeing after DEL, expiry and trims
package bigkeys
