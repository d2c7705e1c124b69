// Package users gives random users random rules, on a real redis-server and on this server, and
// lets them run commands of all kinds. Both servers must make the same decisions, in ACL DRYRUN and
// in the replies to the commands.
//
//	go test ./test/users                              # a few seconds
//	go test ./test/users -v -args -seed 7 -users 5000 # a given seed and number of users
package users
