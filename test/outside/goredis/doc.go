// Package goredis runs go-redis and other Redis clients and job queues, unchanged, against the real
// binary. REDOUBT_SERVER names another server for the tests with a single node:
//
//	REDOUBT_SERVER=redis make suite NAME=outside/goredis
package goredis
