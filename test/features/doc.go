// Package features has the black-box tests that are too small for a suite of their own: probes and
// metrics, the quota, values on disk, Redis' tools, ACL rules, and keys that were moved or copied.
//
//	make suite NAME=features RUN=UsersLikeRedis ARGS="-seed 7 -users 5000"
//	make suite NAME=features RUN=KeysBehaveTheSame ARGS="-seed 7 -seeds 20"
package features
