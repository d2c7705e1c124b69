package objectstore

import (
	"context"
	"io"
	"time"
)

// callsMax is how many calls may be in a folder at a time. Each one that hangs blocks a thread.
const callsMax = 64

// cancelableStore makes the calls of a store return when their context ends. A system call cannot
// be interrupted, and hangs for as long as the server of a network file system is gone. So each
// call runs on a goroutine of its own, which may outlast it.
type cancelableStore struct {
	store Store
	calls chan struct{} // a semaphore
}

func newCancelableStore(s Store) cancelableStore {
	return cancelableStore{s, make(chan struct{}, callsMax)}
}

// start runs call on a new goroutine, as soon as there are fewer than callsMax.
func (s cancelableStore) start(ctx context.Context, call func()) error {
	select {
	case s.calls <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	go func() {
		defer func() { <-s.calls }()
		call()
	}()
	return nil
}

// run returns the result of call, or an error if ctx ends first.
func (s cancelableStore) run(ctx context.Context, call func() error) error {
	result := make(chan error, 1)
	if err := s.start(ctx, func() { result <- call() }); err != nil {
		return err
	}
	return await(ctx, result)
}

func await(ctx context.Context, result <-chan error) error {
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s cancelableStore) Put(ctx context.Context, name string, r io.Reader) error {
	return s.run(ctx, func() error { return s.store.Put(ctx, name, r) })
}

// Get returns a reader that also fails when ctx ends.
func (s cancelableStore) Get(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	r, w := io.Pipe()
	opened := make(chan error, 1)
	err := s.start(ctx, func() {
		defer context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })()
		object, err := s.store.Get(ctx, name, offset)
		if opened <- err; err != nil {
			return
		}
		defer object.Close()
		_, err = io.Copy(w, object)
		w.CloseWithError(err)
	})
	if err == nil {
		err = await(ctx, opened)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

func (s cancelableStore) List(ctx context.Context, folder, after string) ([]Entry, error) {
	var list []Entry
	err := s.run(ctx, func() (err error) {
		list, err = s.store.List(ctx, folder, after)
		return err
	})
	if err != nil {
		return nil, err
	}
	return list, nil
}

func (s cancelableStore) Delete(ctx context.Context, name string) error {
	return s.run(ctx, func() error { return s.store.Delete(ctx, name) })
}

func (s cancelableStore) DeleteUnfinished(ctx context.Context, folder string, before time.Time) error {
	return s.run(ctx, func() error { return s.store.DeleteUnfinished(ctx, folder, before) })
}
