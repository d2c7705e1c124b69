package main

import (
	"cmp"
	"sync"
)

// failure is the value with which [check] panics.
type failure struct{ err error }

// check abandons the current table if there is an error.
func check(err error) {
	if err != nil {
		panic(failure{err})
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// catch runs f, and returns the error of a failed [check]. Other panics are bugs, and pass through.
func catch(f func()) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case failure:
			err = r.err
		default:
			panic(r)
		}
	}()
	f()
	return nil
}

// parallel calls f for 0 to n-1 at once, waits for all, and fails if one of them did.
func parallel(n int, f func(i int)) {
	var all sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		all.Go(func() { errs[i] = catch(func() { f(i) }) })
	}
	all.Wait()
	check(cmp.Or(errs...))
}

// repeatDuring calls repeated in a loop, at least once, while f runs.
func repeatDuring(f, repeated func()) {
	done := make(chan error, 1)
	go func() { done <- catch(f) }()
	err := catch(func() {
		repeated()
		for len(done) == 0 {
			repeated()
		}
	})
	check(cmp.Or(<-done, err))
}
