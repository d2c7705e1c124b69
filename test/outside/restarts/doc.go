// Package restarts measures what real client libraries notice when members are restarted, killed,
// cut off or frozen, or lose power. `make restarts` runs the full form, which also measures Redis
// with Sentinels, and the servers that members connect to.
//
// Each library has three roles. Its writer appends 0, 1, 2, ... to a list of its own, and never
// repeats a number itself. So a number that is in the list twice was doubled by the library's
// retry, and an acknowledged one that is missing was lost. An odd number begins a pipeline of ten
// commands, so a library that repeats a pipeline that was answered in part doubles it. Its
// subscriber and its worker only wait, for the messages and jobs that the test sends several times
// a second.
//
// The programs in the folder clients get a role, a route, a key, the writer's interval in
// milliseconds, and addresses as arguments. They print one line for each number, message or job:
// "ok", or the error. Behind HAProxy they keep their library's default timeouts, and a worker waits
// for ever. On the other routes they have the timeouts of docs/connecting.md. At a local member
// they keep their defaults too.
package restarts
