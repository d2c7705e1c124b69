// Package robust checks that no client, disk or operator can harm others. Its black-box tests run
// the real binary. They send invalid input, do not read replies, fill the disk, damage the
// directory and kill the process. Then they check that all other clients were served, and that
// every acknowledged write is there.
package robust
