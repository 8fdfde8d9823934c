package ufs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/mem"
	"goosefs/ufs"
)

// closable counts how often it is closed.
type closable struct {
	ufs.UFS
	closed int
}

func (c *closable) Close() error {
	c.closed++
	return nil
}

func TestRetiredSourceClosesAfterItsLastCall(t *testing.T) {
	u := &closable{UFS: mem.New()}
	var s ufs.Shared
	s.Open(u)
	for range 2 {
		if !s.Acquire() {
			t.Fatal("an open source refuses a call")
		}
	}
	s.Retire()
	s.Retire()
	if s.Acquire() {
		t.Error("a retired source accepts a call")
	}
	s.Release()
	if u.closed != 0 || s.UFS() != ufs.UFS(u) {
		t.Error("closed while a call runs")
	}
	s.Release()
	if u.closed != 1 {
		t.Errorf("closed %d times", u.closed)
	}
}

func TestSourceRetiredBeforeItOpens(t *testing.T) {
	u := &closable{UFS: mem.New()}
	var s ufs.Shared
	s.Retire()
	s.Open(u)
	if u.closed != 1 || s.Acquire() {
		t.Errorf("closed %d times, and open for calls", u.closed)
	}
}

func TestIdleSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s ufs.Shared
		s.Open(mem.New())
		s.Acquire()
		time.Sleep(time.Hour)
		if s.IdleSince(time.Now()) {
			t.Error("idle while a call runs")
		}
		s.Release()
		if s.IdleSince(time.Now()) || !s.IdleSince(time.Now().Add(1)) {
			t.Error("idle must begin when the last call ends")
		}
	})
}
