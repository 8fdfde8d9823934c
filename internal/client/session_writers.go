package client

import (
	"context"
	"time"

	"goosefs/internal/wire/clusterpb"
)

// writerLinger is how long a mount stays a writer of a file that it has closed. A program that reopens the file needs no round trip.
const writerLinger = 3 * time.Second

// OpenForWriting registers the mount as a writer of a file that it holds by [Session.Open]. From its return until a while after the last
// [Session.Close], the mount gets a demand before each patch of another client. It waits for at most one stream to end.
func (s *Session) OpenForWriting(number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, registered := s.writing[number]; registered {
		return
	}
	_, _ = s.requestLocked(context.Background(), &clusterpb.SessionReport{Writing: []int64{number}}) // only a context can make it fail
	s.writing[number] = time.Now()
}

// Created is [Session.OpenForWriting] for a file that this client is about to create. It does not wait: the create registers the mount
// until its next report does.
func (s *Session) Created(number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writing[number] = time.Now()
	if s.current != nil {
		s.created = append(s.created, number)
	}
}

// reportCreatedLocked adds the new files that are still open to a report, and forgets the others.
func (s *Session) reportCreatedLocked(r *clusterpb.SessionReport) {
	for _, number := range s.created {
		if s.open[number] > 0 {
			r.Writing = append(r.Writing, number)
		} else {
			delete(s.writing, number)
		}
	}
	s.created = nil
}

// reportStoppedLocked ends the registrations of files that have been closed for a while.
func (s *Session) reportStoppedLocked(r *clusterpb.SessionReport) {
	now := time.Now()
	for number, lastOpen := range s.writing {
		switch {
		case s.open[number] > 0:
			s.writing[number] = now
		case now.Sub(lastOpen) > writerLinger:
			delete(s.writing, number)
			r.StoppedWriting = append(r.StoppedWriting, number)
		}
	}
}
