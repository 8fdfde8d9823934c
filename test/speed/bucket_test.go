package speed

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/test/s3test"
)

// TestBucket has a master list one directory of a bucket for the first time, again, and a tree of as many
// objects in directories of ten. It prints the time of each, the requests, and by how much the master's memory grew.
func TestBucket(t *testing.T) {
	s := said(t)
	if s.program == "" || s.objects == 0 {
		t.Skip("only with -program: see go doc")
	}
	bucket := s3test.List(t, s3test.Generated{Count: s.objects, Key: func(i int) string { return fmt.Sprintf("dir/part-%08d.parquet", i) }})
	tree := s3test.List(t, s3test.Generated{Count: s.objects, Key: func(i int) string { return fmt.Sprintf("dir/%06d/part-%d.parquet", i/10, i%10) }})
	fs, grows := listingMaster(t, s.program)
	for name, l := range map[string]*s3test.Listed{"/flat": bucket, "/tree": tree} {
		fs("mount", "--readonly", "--option", "goosefs.underfs.s3.endpoint="+l.URL, "--option", "aws.accessKeyId=a", "--option", "aws.secretKey=b", name, "s3:/"+name+"/dir")
	}
	for _, c := range []struct {
		what string
		from *s3test.Listed
		args []string
	}{
		{"a new directory", bucket, []string{"loadMetadata", "/flat"}},
		{"the same, known", bucket, []string{"loadMetadata", "/flat"}},
		{"the same, compared", bucket, []string{"loadMetadata", "-F", "/flat"}},
		{"a new tree", tree, []string{"loadMetadata", "-R", "/tree"}},
		{"the same, compared", tree, []string{"loadMetadata", "-R", "-F", "/tree"}},
	} {
		c.from.Asked("LIST")
		told := grows(s.objects, func() { fs(c.args...) })
		t.Logf("%-20s %6d LIST, %s", c.what, c.from.Asked("LIST"), told)
	}
}

// TestMillion has a master list a directory of so many names for the first time, of each kind of source
// that can be made up.
func TestMillion(t *testing.T) {
	s := said(t)
	if s.program == "" || s.objects == 0 {
		t.Skip("only with -program: see go doc")
	}
	name := func(i int) string { return fmt.Sprintf("part-%08d.parquet", i) }
	for _, kind := range []struct {
		name string
		open func(t *testing.T) (uri string, options []string)
	}{
		{"cosn", func(t *testing.T) (string, []string) {
			l := s3test.List(t, s3test.Generated{Count: s.objects, Key: name})
			return "cosn://bucket-1250000000/", []string{"fs.cosn.bucket.endpoint_suffix=cos.localhost:" + l.URL[len("http://127.0.0.1:"):], "fs.cosn.useHttps=false",
				"fs.cosn.userinfo.secretId=a", "fs.cosn.userinfo.secretKey=b"}
		}},
		{"http", func(t *testing.T) (string, []string) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/" || r.Method != http.MethodGet {
					w.Header().Set("Last-Modified", "Fri, 02 Jan 2026 03:04:05 GMT")
					http.ServeContent(w, r, r.URL.Path, time.Time{}, strings.NewReader("x"))
					return
				}
				w.Header().Set("Content-Type", "text/html")
				fmt.Fprint(w, "<html><head><title>Index of /</title></head><body><h1>Index of /</h1><hr><pre><a href=\"../\">../</a>\n")
				for i := range s.objects {
					fmt.Fprintf(w, "<a href=%q>%s</a>  02-Jan-2026 03:04  %d\n", name(i), name(i), 1+i%1000)
				}
				fmt.Fprint(w, "</pre><hr></body></html>")
			}))
			t.Cleanup(server.Close)
			return server.URL + "/", nil
		}},
		{"folder", func(t *testing.T) (string, []string) {
			dir := publicDir(t)
			for i := range s.objects {
				must(t, os.WriteFile(filepath.Join(dir, name(i)), nil, 0o644))
			}
			return dir, nil
		}},
	} {
		if s.only != "" && s.only != kind.name {
			continue
		}
		t.Run(kind.name, func(t *testing.T) {
			uri, options := kind.open(t)
			fs, grows := listingMaster(t, s.program)
			args := []string{"mount", "--readonly"}
			for _, o := range options {
				args = append(args, "--option", o)
			}
			fs(append(args, "/million", uri)...)
			told := grows(s.objects, func() { fs("loadMetadata", "/million") })
			if count := string(fs("count", "/million")); !strings.Contains(count, fmt.Sprintf("\n%d ", s.objects)) {
				t.Errorf("%d names, goosefs counts\n%s", s.objects, count)
			}
			t.Log(told)
		})
	}
}

// listingMaster starts a master. fs runs a command of goosefs fs; grows tells how long something took and by how much the master
// grew meanwhile.
func listingMaster(t *testing.T, program string) (fs func(args ...string) []byte, grows func(names int, do func()) string) {
	dir := publicDir(t)
	rpc, journal, profiles := freePort(t), freePort(t), freePort(t)
	conf := []string{"-Dgoosefs.master.hostname=127.0.0.1", "-Dgoosefs.master.rpc.port=" + rpc}
	master := append([]string{"master", "-Dgoosefs.master.embedded.journal.port=" + journal, "-Dgoosefs.work.dir=" + dir,
		"-Dgoosefs.master.mount.table.root.ufs=" + publicDir(t), "-Dgoosefs.master.web.port=" + freePort(t), "-Dgoosefs.profile.address=127.0.0.1:" + profiles}, conf...)
	pid := serve(t, func() bool {
		c, err := net.Dial("tcp", "127.0.0.1:"+rpc)
		if err == nil {
			c.Close()
		}
		return err == nil
	}, program, master...)
	fs = func(args ...string) []byte {
		return command(t, program, append(append([]string{"fs"}, conf...), args...)...)
	}
	return fs, func(names int, do func()) string {
		m := watchMemory(t, pid, "http://127.0.0.1:"+profiles)
		began := time.Now()
		do()
		took := time.Since(began)
		grown := m.end()
		return fmt.Sprintf("%7.2f s, %7.0f names/s; the master grew by %4d MB, its own memory by %4d MB, its Go heap by %4d MB", took.Seconds(),
			float64(names)/took.Seconds(), grown["VmRSS"]/1000, grown["RssAnon"]/1000, grown["HeapAlloc"]/1000)
	}
}

func freePort(t testing.TB) string {
	t.Helper()
	return strconv.Itoa(host.ReservePort(t))
}

// memoryWatch notes the most memory that a process has had, in kB by name.
type memoryWatch struct {
	first, most map[string]int
	stop        chan bool
	done        sync.WaitGroup
}

var memoryLines = regexp.MustCompile(`(?m)^(?:# )?(VmRSS|RssAnon|HeapAlloc)(?::| =)\s+(\d+)`)

// watchMemory begins to look many times a second at what the kernel says of a process, and its Go runtime.
func watchMemory(t testing.TB, pid, profiles string) *memoryWatch {
	w := &memoryWatch{stop: make(chan bool), most: map[string]int{}}
	look := func(path string) map[string]int {
		now := map[string]int{}
		text, err := os.ReadFile(filepath.Join("/proc", pid, "status"))
		if resp, httpErr := http.Get(profiles + path); err == nil && httpErr == nil {
			heap, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			text = append(text, heap...)
		}
		for _, m := range memoryLines.FindAllSubmatch(text, -1) {
			n, _ := strconv.Atoi(string(m[2]))
			if string(m[1]) == "HeapAlloc" {
				n /= 1000
			}
			now[string(m[1])] = n
		}
		return now
	}
	w.first = look("/debug/pprof/heap?debug=1&gc=1")
	w.done.Go(func() {
		for {
			for name, n := range look("/debug/pprof/heap?debug=1") {
				w.most[name] = max(w.most[name], n)
			}
			select {
			case <-w.stop:
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	})
	return w
}

// end gives by how much the process has grown.
func (w *memoryWatch) end() map[string]int {
	close(w.stop)
	w.done.Wait()
	grown := map[string]int{}
	for name, n := range w.most {
		grown[name] = n - w.first[name]
	}
	return grown
}
