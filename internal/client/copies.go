package client

import (
	"cmp"
	"slices"
	"sync"
)

// copies are streams of one block to as many workers. One that fails drops out, and the others go on while there are enough.
type copies struct {
	streams []*outStream // some may have all of the block already
	least   int
	failed  func(Location, error) // is told of each stream that drops out
}

// complete are the streams that have all.
func (c *copies) complete() []*outStream {
	return slices.DeleteFunc(slices.Clone(c.streams), func(s *outStream) bool { return !s.complete })
}

func (c *copies) write(p []byte) error {
	failures := make([]error, len(c.streams))
	for i, s := range c.streams {
		if !s.complete {
			failures[i] = s.write(p)
		}
	}
	return c.drop(failures)
}

// commit has all workers answer for all bytes. They sync at the same time.
func (c *copies) commit() error {
	failures := make([]error, len(c.streams))
	var all sync.WaitGroup
	for i, s := range c.streams {
		if !s.complete {
			all.Go(func() { failures[i] = s.commit() })
		}
	}
	all.Wait()
	return c.drop(failures)
}

// drop ends the streams that have failed. It returns a failure if too few are left.
func (c *copies) drop(failures []error) error {
	first := cmp.Or(failures...)
	if first == nil {
		return nil
	}
	var left []*outStream
	for i, s := range c.streams {
		if failures[i] == nil {
			left = append(left, s)
			continue
		}
		s.cancel()
		c.failed(s.at, failures[i])
	}
	if c.streams = left; len(left) < c.least {
		return first
	}
	return nil
}

func (c *copies) workers() []Location { return workersOf(c.streams) }

func workersOf(streams []*outStream) (all []Location) {
	for _, s := range streams {
		all = append(all, s.at)
	}
	return all
}

// cancel ends all streams. c may be nil.
func (c *copies) cancel() {
	if c != nil {
		cancelAll(c.streams)
	}
}

func cancelAll(streams []*outStream) {
	for _, s := range streams {
		s.cancel()
	}
}
