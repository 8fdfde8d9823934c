package fuse

import (
	"os"
	"strconv"
	"testing"
	"time"
)

func TestExcludes(t *testing.T) {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	last, _ := strconv.Atoi(tasks[len(tasks)-1].Name())
	self, thread, other := authorCaller{uint32(os.Getpid()), 1}, authorCaller{uint32(last), 1}, authorCaller{uint32(os.Getppid()), 2}
	hidden := authorCaller{Thread: 1 << 30}
	var crowd []authorCaller
	for i := range uint64(maxAuthors + 1) {
		crowd = append(crowd, authorCaller{Table: 10 + i})
	}
	for name, c := range map[string]struct {
		authors []authorCaller
		closer  authorCaller
		want    bool
	}{
		"no author is known":        {nil, self, false},
		"the author":                {[]authorCaller{self}, self, false},
		"its thread":                {[]authorCaller{self}, thread, false},
		"its process":               {[]authorCaller{thread}, self, false},
		"another process":           {[]authorCaller{self}, other, true},
		"a second author":           {[]authorCaller{self, other}, other, false},
		"the author in a pod":       {[]authorCaller{{Table: 1}}, authorCaller{Table: 1}, false},
		"its child in a pod":        {[]authorCaller{{Table: 1}}, authorCaller{Table: 2}, true},
		"after an anonymous write":  {[]authorCaller{self, {}, self}, other, false},
		"an author without a trace": {[]authorCaller{self, hidden}, other, false},
		"a closer without a trace":  {[]authorCaller{self}, hidden, false},
		"too many authors":          {crowd, other, false},
	} {
		var s authorSet
		for _, author := range c.authors {
			s.Add(author)
		}
		if got := s.Excludes(c.closer); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestOnlyTheOpenersFirstCloseAfterAChangeIsLast(t *testing.T) {
	self, other := authorCaller{uint32(os.Getpid()), 1}, authorCaller{uint32(os.Getppid()), 2}
	var program, shell, parent, pod authorSet
	program.Open(self)
	shell.Open(self)
	parent.Open(self)
	if shell.Close(self) {
		t.Error("a close before any change is the last")
	}
	for _, s := range []*authorSet{&program, &shell, &parent, &pod} {
		s.Add(other)
	}
	got := [...]bool{program.Close(self), shell.Close(self), parent.Close(other), pod.Close(authorCaller{Table: 3})}
	if want := [...]bool{true, false, false, true}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPrivate(t *testing.T) {
	var s authorSet
	opener := authorCaller{Thread: uint32(os.Getpid())}
	if s.Open(opener); !s.Private(opener) || s.Private(authorCaller{Table: 1}) {
		t.Error("a new descriptor is not only its opener's")
	}
	if s.Close(opener); s.Private(opener) {
		t.Error("a descriptor that a shell has redirected is private")
	}
}

func TestLookThatHangsProvesNothing(t *testing.T) {
	if provenWithin(time.Millisecond, func() bool { <-t.Context().Done(); return true }) {
		t.Error("proven without an answer")
	}
	if !provenWithin(time.Hour, func() bool { return true }) {
		t.Error("not proven with one")
	}
}
