package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"reflect"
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

func getenv(variables []string) func(string) string {
	return func(name string) (value string) {
		for _, v := range variables {
			if rest, ok := strings.CutPrefix(v, name+"="); ok {
				value = rest
			}
		}
		return value
	}
}

func TestDetect(t *testing.T) {
	const batch = "SLURM_JOB_ID=7 SLURM_JOB_NODELIST=g[1-9] SLURM_NODEID=0 "
	const step = batch + "SLURM_STEP_ID=1 SLURM_STEP_NODELIST=g[08-10],r[1,3]c[1-1] SLURM_STEP_TASKS_PER_NODE=2(x3),4,1 SLURM_NODEID=3 SLURM_LOCALID=2 "
	const ranks = "RANK=5 WORLD_SIZE=8 LOCAL_WORLD_SIZE=4 MASTER_ADDR=m MASTER_PORT=1 "
	inStep := Placement{"slurm  7.1", []string{"g08", "g09", "g10", "r1c1", "r3c1"}, "g08", 3, 4, 2}
	for variables, want := range map[string]Placement{
		"":                                     Alone(),
		batch:                                  Alone(),
		batch + "SLURM_STEP_ID=4294967290":     Alone(),
		step:                                   inStep,
		step + ranks:                           inStep,
		ranks:                                  {"torchrun  m:1", []string{"node 0", "node 1"}, "m", 1, 4, 1},
		step + ranks + "TORCHELASTIC_RUN_ID=x": {"torchrun x m:1", []string{"node 0", "node 1"}, "m", 1, 4, 1},
	} {
		if got, err := Detect(getenv(strings.Fields(variables))); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", variables, got, err, want)
		}
	}
	for variables, says := range map[string]string{
		step + "SLURM_STEP_NODELIST=g[1-":         "SLURM_STEP_NODELIST",
		step + "SLURM_STEP_NODELIST=g[3-1]":       "want a list of hosts",
		step + "SLURM_STEP_NODELIST=g[1-9999999]": "more than",
		step + "SLURM_STEP_TASKS_PER_NODE=2":      "no entry for this host",
		step + "SLURM_STEP_TASKS_PER_NODE=two":    "want a list such as",
		ranks + "LOCAL_WORLD_SIZE=0":              "LOCAL_WORLD_SIZE",
		ranks + "RANK=8":                          "contradict",
	} {
		if _, err := Detect(getenv(strings.Fields(variables))); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: got %v, want %q", variables, err, says)
		}
	}
}

func options(dir string, host int) Options {
	return Options{Placement: Placement{Job: "j", Hosts: []string{"a", "b", "c"}, First: "127.0.0.1", Host: host}, Dir: dir, Token: fmt.Sprint("token", host), Timeout: time.Minute}
}

func TestExchange(t *testing.T) {
	dir := t.TempDir()
	must(t, ticket{Token: "of a killed job"}.write(options(dir, 0).ticketFile()))
	var hosts sync.WaitGroup
	for host := range 3 {
		hosts.Go(func() {
			g, err := Join(t.Context(), options(dir, host))
			if err != nil {
				t.Error(err)
				return
			}
			defer g.Close()
			if left, _ := os.ReadDir(dir); g.Token != "token0" || len(left) > 0 {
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

func TestJoinRefuses(t *testing.T) {
	o := options(t.TempDir(), 1)
	o.Timeout = 0
	expect := func(says string) {
		t.Helper()
		if _, err := Join(t.Context(), o); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
	expect("a, the first host, did not start")
	own, stop, err := startHub(options(o.Dir, 0))
	must(t, err)
	defer stop()
	own.Hosts = []string{"127.0.0.1"}
	must(t, own.write(o.ticketFile()))
	o.Hosts = o.Hosts[:2]
	expect("the job has 3 hosts according to a")
	own.Token = "another"
	must(t, own.write(o.ticketFile()))
	expect("belongs to another job")
	must(t, os.Chmod(o.ticketFile(), 0o644))
	expect("is not private")
}

// Two tasks share one server. The one that fails leaves while the other runs, and the last gets the result of the job.
func TestTasksOfOneHost(t *testing.T) {
	dir, servers := t.TempDir(), make(chan context.Context, 2)
	task := func(index int, program ...string) (int, error) {
		return Task{
			Placement: Placement{Job: dir, Tasks: 2, Task: index}, Program: program, Environ: os.Environ(), Say: t.Logf,
			StartServer: func(socket *os.File) (*exec.Cmd, error) {
				l, err := net.FileListener(socket)
				if err != nil {
					return nil, err
				}
				ctx, h := Serve(l, 2, time.Minute)
				servers <- ctx
				go func() {
					defer l.Close()
					h.Run(ctx, nil, nil, func() error { return nil })
					h.Finish(ctx, io.ErrShortWrite)
					h.change(func() { // as the exit of the process would
						for _, task := range h.mu.tasks {
							task.Close()
						}
					})
				}()
				return nil, nil
			},
		}.Run()
	}
	var last sync.WaitGroup
	last.Go(func() {
		if code, err := task(0, "sh", "-c", `until [ -e "$0/go" ]; do sleep 0.02; done`, dir); code != Failed || fmt.Sprint(err) != io.ErrShortWrite.Error() {
			t.Errorf("the last task got %d, %v", code, err)
		}
	})
	if code, err := task(1, "no-such-program"); code != notFound || !errors.Is(err, exec.ErrNotFound) {
		t.Errorf("the first task got %d, %v", code, err)
	}
	must(t, os.WriteFile(dir+"/go", nil, 0o600))
	last.Wait()
	if <-(<-servers).Done(); len(servers) > 0 {
		t.Error("each task has started a server")
	}
}

func TestEndpointReplacesTheCredentials(t *testing.T) {
	got := (&Endpoint{9, "id", "new"}).environment([]string{"AWS_SECRET_ACCESS_KEY=real", "AWS_SESSION_TOKEN=real", "AWS_DEFAULT_REGION=eu", "NO_PROXY=corp", "A=b"})
	for name, want := range map[string]string{"AWS_SECRET_ACCESS_KEY": "new", "AWS_ENDPOINT_URL": "http://127.0.0.1:9", "AWS_REGION": "eu", "no_proxy": "corp,127.0.0.1,localhost", "A": "b"} {
		if getenv(got)(name) != want || strings.Contains(fmt.Sprint(got), "real") {
			t.Errorf("want %s=%s and no real credential in %v", name, want, got)
		}
	}
}
