package authors

import (
	"os"
	"strconv"
	"testing"
)

func TestExcludes(t *testing.T) {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	last, _ := strconv.Atoi(tasks[len(tasks)-1].Name())
	self, thread, other := Caller{uint32(os.Getpid()), 1}, Caller{uint32(last), 1}, Caller{uint32(os.Getppid()), 2}
	hidden := Caller{Thread: 1 << 30}
	var crowd []Caller
	for i := range uint64(maxAuthors + 1) {
		crowd = append(crowd, Caller{Table: 10 + i})
	}
	for name, c := range map[string]struct {
		authors []Caller
		closer  Caller
		want    bool
	}{
		"no author is known":        {nil, self, false},
		"the author":                {[]Caller{self}, self, false},
		"its thread":                {[]Caller{self}, thread, false},
		"its process":               {[]Caller{thread}, self, false},
		"another process":           {[]Caller{self}, other, true},
		"a second author":           {[]Caller{self, other}, other, false},
		"the author in a pod":       {[]Caller{{Table: 1}}, Caller{Table: 1}, false},
		"its child in a pod":        {[]Caller{{Table: 1}}, Caller{Table: 2}, true},
		"after an anonymous write":  {[]Caller{self, {}, self}, other, false},
		"an author without a trace": {[]Caller{self, hidden}, other, false},
		"a closer without a trace":  {[]Caller{self}, hidden, false},
		"too many authors":          {crowd, other, false},
	} {
		var s Set
		for _, author := range c.authors {
			s.Add(author)
		}
		if got := s.Excludes(c.closer); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestOnlyTheOpenersFirstCloseAfterAChangeIsLast(t *testing.T) {
	self, other := Caller{uint32(os.Getpid()), 1}, Caller{uint32(os.Getppid()), 2}
	var program, shell, parent, pod Set
	program.Open(self)
	shell.Open(self)
	parent.Open(self)
	if shell.Close(self) {
		t.Error("a close before any change is the last")
	}
	for _, s := range []*Set{&program, &shell, &parent, &pod} {
		s.Add(other)
	}
	got := [...]bool{program.Close(self), shell.Close(self), parent.Close(other), pod.Close(Caller{Table: 3})}
	if want := [...]bool{true, false, false, true}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPrivate(t *testing.T) {
	var s Set
	opener := Caller{Thread: uint32(os.Getpid())}
	if s.Open(opener); !s.Private(opener) || s.Private(Caller{Table: 1}) {
		t.Error("a new descriptor is not only its opener's")
	}
	if s.Close(opener); s.Private(opener) {
		t.Error("a descriptor that a shell has redirected is private")
	}
}
