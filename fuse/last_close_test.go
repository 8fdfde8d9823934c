package fuse

import (
	"testing"
	"time"
)

func TestLookThatHangsProvesNothing(t *testing.T) {
	if provenWithin(time.Millisecond, func() bool { <-t.Context().Done(); return true }) {
		t.Error("proven without an answer")
	}
	if !provenWithin(time.Hour, func() bool { return true }) {
		t.Error("not proven with one")
	}
}
