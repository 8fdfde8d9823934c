package metasync

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

const ofS3 = `{"Records":[{"eventSource":"aws:s3","eventName":"ObjectCreated:Put","s3":{"bucket":{"name":"b"},"object":{"key":"d/f","size":1}}}]}`

func TestParse(t *testing.T) {
	const refused = "refused"
	for body, want := range map[string]string{
		ofS3: "[{b d/f}]",
		strings.Replace(ofS3, "ObjectCreated:Put", "s3:ObjectAccessed:Head", 1): "[]",
		strings.Replace(ofS3, "d/f", "d/x+y%3D1", 1):                            "[{b d/x y=1} {b d/x+y=1} {b d/x+y%3D1}]",
		strings.Replace(ofS3, "d/f", "100%", 1):                                 "[{b 100%}]",
		strings.Replace(ofS3, "d/f", "%ff", 1):                                  "[{b %ff}]",
		strings.Replace(ofS3, "d/f", "", 1):                                     "[]",

		`{"EventName":"s3:ObjectRemoved:Delete","Key":"b/d/x y","Records":[{"eventSource":"minio:s3","s3":{"bucket":{"name":"b"},"object":{"key":"d%2Fx+y"}}}]}`: "[{b d/x y}]",

		`{"Records":[{"event":{"eventTime":1},"cos":{"cosBucket":{"name":"b","appid":"125"},"cosObject":{"key":"/125/b/d/f","size":1}}}]}`: "[{b-125 d/f}]",
		`{"Records":[{"cos":{"cosBucket":{"name":"b-125","appid":"125"},"cosObject":{"key":"/d/f","size":"1"}}}]}`:                         "[{b-125 d/f}]",

		`{"detail-type":"Object Created","detail":{"bucket":{"name":"b"},"object":{"key":"d/f"}}}`: "[{b d/f}]",
		`{"Type":"Notification","Message":` + strconv.Quote(ofS3) + `}`:                            "[{b d/f}]",
		`{"Service":"Amazon S3","Event":"s3:TestEvent","Bucket":"b"}`:                              "[]",

		`{"Type":"Notification","Message":"hello"}`: refused,
		`{"Records":[{"sqs":{}}]}`:                  refused,
		`{"order":7}`:                               refused,
		`[`:                                         refused,
	} {
		keys, err := ParseEvents([]byte(body))
		got := fmt.Sprint(keys)
		if err != nil {
			got = refused
		}
		if got != want {
			t.Errorf("%s: %s, want %s", body, got, want)
		}
	}
}

func TestEndpoint(t *testing.T) {
	for name, c := range map[string]struct {
		token, authorization, body string
		fails                      error
		status, taken              int
	}{
		"bearer":         {"t", "Bearer t", ofS3, nil, http.StatusOK, 1},
		"bare":           {"t", "t", ofS3, nil, http.StatusOK, 1},
		"basic":          {"t", "Basic dTp0", ofS3, nil, http.StatusOK, 1},
		"probe":          {"t", "t", "", nil, http.StatusOK, 0},
		"wrong token":    {"t", "Bearer u", ofS3, nil, http.StatusUnauthorized, 0},
		"token as user":  {"t", "Basic dDo=", ofS3, nil, http.StatusUnauthorized, 0},
		"no token":       {"t", "", ofS3, nil, http.StatusUnauthorized, 0},
		"not configured": {"", "", ofS3, nil, http.StatusNotFound, 0},
		"no event":       {"t", "t", "{}", nil, http.StatusBadRequest, 0},
		"too large":      {"t", "t", ofS3 + strings.Repeat(" ", mostBody), nil, http.StatusRequestEntityTooLarge, 0},
		"no leader":      {"t", "t", ofS3, errors.New("no leader"), http.StatusServiceUnavailable, 1},
	} {
		taken, w, r := 0, httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/events", strings.NewReader(c.body))
		r.Header.Set("Authorization", c.authorization)
		EventEndpoint{c.token, func(_ context.Context, keys []EventKey) error { taken += len(keys); return c.fails }}.ServeHTTP(w, r)
		if w.Code != c.status || taken != c.taken {
			t.Errorf("%s: status %d, %d keys taken", name, w.Code, taken)
		}
	}
}

// table has mounts, each after those that it is in.
type table []metastore.Mount

func (t table) Mounts() []metastore.Mount { return t }

func (t table) MountAt(p string) (deepest metastore.Mount) {
	for _, m := range t {
		if strings.HasPrefix(p+"/", strings.TrimSuffix(m.Path, "/")+"/") {
			deepest = m
		}
	}
	return deepest
}

func TestPathsOf(t *testing.T) {
	mounts := table{{ID: 1, Path: "/", UFS: "s3://b"}, {ID: 2, Path: "/sub", UFS: "s3a://b/d/"}, {ID: 3, Path: "/web", UFS: "https://b/"}, {ID: 4, Path: "/c", UFS: "cosn://b-125"}}
	for key, want := range map[EventKey]string{
		{"b", "d/f"}: "[/d/f /sub/f]", {"b", "d/"}: "[/d/]", {"b", "dd/f"}: "[/dd/f]", {"b-125", "f"}: "[/c/f]", {"other", "f"}: "[]",
		{"b", "web/hidden"}: "[]", {"b", "d/../c/f"}: "[]", {"b", "d//f"}: "[]", {"b", "nul\x00"}: "[]",
	} {
		if got := fmt.Sprint(pathsOf([]EventKey{key}, mounts)); got != want {
			t.Errorf("%q: %s, want %s", key, got, want)
		}
	}
}

func TestHintsShareLooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		looks := map[string]int{}
		h := NewHints(HintOptions{Namespace: table{{ID: 1, Path: "/", UFS: "s3://b"}}, Log: slog.New(slog.DiscardHandler), Look: func(_ context.Context, p string) error {
			time.Sleep(time.Second)
			mu.Lock()
			defer mu.Unlock()
			switch looks[p]++; {
			case p == "/busy" && looks[p] < 3:
				return ErrHintsBusy
			case p == "/fails", p == "/flaky" && looks[p] < 3:
				return errors.New("down")
			}
			return nil
		}})
		h.Add([]EventKey{{"b", "once"}, {"b", "once"}, {"b", "twice"}, {"b", "busy"}, {"b", "fails"}})
		ctx, stop := context.WithCancel(t.Context())
		go h.Run(ctx)
		time.Sleep(time.Second / 2)
		h.Add([]EventKey{{"b", "twice"}, {"b", "twice"}})
		if err := h.Apply(ctx, []EventKey{{"b", "flaky"}}); err != nil {
			t.Errorf("a look that succeeds in the end: %v", err)
		}
		if err := h.Apply(ctx, []EventKey{{"b", "fails"}}); err == nil {
			t.Error("a key counts as applied though all its looks have failed")
		}
		time.Sleep(time.Minute)
		stop()
		synctest.Wait()
		if got := fmt.Sprint(looks); got != "map[/busy:3 /fails:10 /flaky:3 /once:1 /twice:2]" {
			t.Errorf("looks: %s", got)
		}
		many := make([]EventKey, mostHints+1)
		for i := range many {
			many[i] = EventKey{"b", strconv.Itoa(i)}
		}
		if err := h.Add(many); err != errFull {
			t.Errorf("too many: %v", err)
		}
	})
}

// memoryQueue delivers each message until it is deleted.
type memoryQueue struct {
	sync.Mutex
	bodies       []string
	down, closed bool
}

func (q *memoryQueue) with(do func()) {
	q.Lock()
	defer q.Unlock()
	do()
}

func (q *memoryQueue) Receive(context.Context) (all []ufs.EventMessage, err error) {
	q.with(func() {
		for _, b := range q.bodies {
			all = append(all, ufs.EventMessage{Body: b, Receipt: b})
		}
		if q.down {
			all, err = nil, errors.New("down")
		}
	})
	return all, err
}

func (q *memoryQueue) Delete(_ context.Context, messages []ufs.EventMessage) error {
	q.with(func() {
		for _, m := range messages {
			q.bodies = slices.DeleteFunc(q.bodies, func(b string) bool { return b == m.Receipt })
		}
	})
	return nil
}

func (q *memoryQueue) Close() { q.with(func() { q.closed = true }) }

func TestQueueKeepsWhatWasNotTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &memoryQueue{bodies: []string{ofS3, "foreign"}, down: true}
		unopenable, full, named := true, true, "queue"
		var failures EventFailures
		go EventQueues{
			Mounts: table{{ID: 1}}.Mounts, Log: slog.New(slog.DiscardHandler),
			Source: func(metastore.Mount) (_ string, options map[string]string) {
				q.with(func() { options = map[string]string{"queue": named} })
				return "", options
			},
			Open: func(_ string, options map[string]string) (queue ufs.EventQueue, err error) {
				q.with(func() {
					if unopenable {
						err = errors.New("no keys")
					} else if options["queue"] != "" {
						queue = q
					}
				})
				return queue, err
			},
			Failures: &failures,
			Apply: func(context.Context, []EventKey) (err error) {
				q.with(func() {
					if full {
						err = errFull
					}
				})
				return err
			},
		}.Run(t.Context())
		for i, step := range []struct {
			change func()
			left   int
			closed bool
		}{
			{func() {}, 2, false}, {func() { unopenable = false }, 2, false}, {func() { q.down = false }, 2, false},
			{func() { full = false }, 1, false}, {func() { named = "" }, 1, true},
		} {
			q.with(step.change)
			time.Sleep(2 * mostPause)
			if failing := failures.ByMount(); (len(failing) > 0) != (i < 2) {
				t.Errorf("step %d: failing: %v", i, failing)
			}
			q.with(func() {
				if len(q.bodies) != step.left || q.closed != step.closed {
					t.Errorf("step %d: the queue has %q; closed: %v", i, q.bodies, q.closed)
				}
			})
		}
	})
}
