package run

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// options are those of a server with some of the slots a, b and c.
func options(dir string, slots ...int) Options {
	arrived := make(chan int, 3)
	for _, slot := range slots {
		arrived <- slot
	}
	return Options{
		Placement: Placement{Job: "j", Size: 3, Hosts: []string{"a", "b", "c"}, First: "127.0.0.1"},
		Meeting:   Meeting{Dir: dir, Timeout: time.Minute}, Token: fmt.Sprint("token", slots), Slots: arrived, Say: func(string, ...any) {},
	}
}

func TestExchange(t *testing.T) {
	dir := t.TempDir()
	must(t, ticket{Token: "of a killed job"}.write(options(dir).ticketFile()))
	var hosts sync.WaitGroup
	for host := range 3 {
		hosts.Go(func() {
			g, err := Join(t.Context(), options(dir, host))
			if err != nil {
				t.Error(err)
				return
			}
			defer g.Close()
			if left, _ := os.ReadDir(dir); g.Token != "token[0]" || len(left) > 0 {
				t.Errorf("host %d has the token %q, and the folder %v", host, g.Token, left)
			}
			var own error
			if host == 1 {
				own = errors.New("full disk")
			}
			got, err := Exchange(t.Context(), g, host+1, own)
			if want := map[bool]string{true: "full disk", false: "b: full disk"}[host == 1]; !slices.Equal(got, []int{1, 2, 3}) || fmt.Sprint(err) != want {
				t.Errorf("host %d got %v, %v", host, got, err)
			}
			if host == 2 {
				return
			}
			if got, err = Exchange(t.Context(), g, 1, nil); !slices.Equal(got, []int{1, 1, 0}) || !strings.HasPrefix(fmt.Sprint(err), "c: it has left") {
				t.Errorf("without c, host %d got %v, %v", host, got, err)
			}
			if host == 1 {
				if _, err = Exchange(t.Context(), g, 1, nil); !strings.HasPrefix(fmt.Sprint(err), "a: it has left") {
					t.Errorf("without the hub: %v", err)
				}
			}
		})
	}
	hosts.Wait()
}

// joinAll returns for each server its place in its group, and the last thing that it said.
func joinAll(t *testing.T, all ...Options) []string {
	results := make([]string, len(all))
	var joined sync.WaitGroup
	for i, o := range all {
		joined.Go(func() {
			said := make(chan string, 2)
			o.Say = func(format string, args ...any) { said <- fmt.Sprintf(format, args...) }
			g, err := Join(t.Context(), o)
			if results[i] = fmt.Sprint(err); err == nil {
				t.Cleanup(g.Close)
				results[i] = fmt.Sprint(g.Host, g.Hosts)
			}
			for len(said) > 0 {
				if line := <-said; !strings.HasPrefix(line, "waiting") {
					results[i] += " " + line
				}
			}
		})
	}
	joined.Wait()
	return results
}

func TestWhoFormsAGroup(t *testing.T) {
	busy := func(o Options) Options { o.Busy = true; return o }
	optional := func(o Options) Options { o.Optional, o.Timeout = true, 0; return o }
	const apart = "0 [this host] " + Apart
	dir := t.TempDir()
	for name, c := range map[string]struct {
		servers []Options
		want    []string
	}{
		"ranks of two hosts": {[]Options{options(dir, 2, 0), options(dir, 1)}, []string{"0 [a b]", "1 [a b]"}},
		"all on one host":    {[]Options{options(dir, 1, 2, 0)}, []string{"0 [this host]"}},
		"a busy host":        {[]Options{options(dir, 0, 1), busy(options(dir, 2))}, []string{apart + ": an earlier run has its cache on c", apart}},
		"a busy first host":  {[]Options{busy(options(dir, 0)), options(dir, 1, 2)}, []string{apart, apart + ": an earlier run has its cache on a"}},
		"all are busy":       {[]Options{busy(options(dir, 0)), busy(options(dir, 1, 2))}, []string{"0 [this host] each host uses", "0 [this host] each host uses"}},
		"none is needed":     {[]Options{optional(options(dir, 1))}, []string{apart + ": a, the first host, did not start"}},
	} {
		for i, got := range joinAll(t, c.servers...) {
			if !strings.HasPrefix(got, c.want[i]) {
				t.Errorf("%s: server %d got %q, want %q", name, i, got, c.want[i])
			}
		}
	}
}

func TestJoinRefuses(t *testing.T) {
	dir, size := t.TempDir(), 3
	expect := func(says string) {
		t.Helper()
		o := options(dir, 1)
		o.Timeout, o.Size = 0, size
		if _, err := Join(t.Context(), o); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
	expect("a, the first host, did not start")
	own, stop, err := startHub(options(dir, 0))
	must(t, err)
	defer stop()
	file := options(dir).ticketFile()
	own.Hosts, size = []string{"127.0.0.1"}, 2
	must(t, own.write(file))
	expect("the job has the size 3 according to a")
	own.Token = "another"
	must(t, own.write(file))
	expect("belongs to another job")
	must(t, os.Chmod(file, 0o644))
	expect("is not private")
}

func TestHistoryExcusesMissingHosts(t *testing.T) {
	h := History(t.TempDir() + "/jobs")
	first := Request{Placement: Placement{Job: "j", Size: 2, Rank: "0", Unique: true}, Meeting: Meeting{Timeout: time.Minute}}
	late, reused := first, first
	late.Rank, reused.Job, reused.Unique = "1", "a name that later jobs have, too", false
	if h.Adjust(first).Optional {
		t.Error("a job's first run may do without its hosts")
	}
	h.Note(first)
	h.Note(reused)
	if r := h.Adjust(first); !r.Optional || r.Timeout != time.Minute {
		t.Errorf("the next run of a task is %+v", r)
	}
	if r := h.Adjust(late); !r.Optional || r.Timeout != lateWithin {
		t.Errorf("a late task is %+v", r)
	}
	if h.Adjust(reused).Optional {
		t.Error("an earlier job of the same name counts")
	}
	old, _ := h.files(first)
	foreign := string(h) + "/notes"
	must(t, os.WriteFile(foreign, nil, 0o600))
	for _, name := range []string{old, foreign} {
		must(t, os.Chtimes(name, time.Time{}, time.Now().Add(-2*historyKept)))
	}
	late.Job = "next"
	h.Note(late)
	if _, err := os.Stat(foreign); err != nil || h.Adjust(first).Optional {
		t.Errorf("the old job is not forgotten, or another file is gone: %v", err)
	}
}
