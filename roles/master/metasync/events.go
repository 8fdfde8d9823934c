package metasync

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"goosefs/internal/retry"
	"goosefs/metastore"
	"goosefs/ufs"
)

// The notifications of buckets come from an [EventEndpoint] and from [EventQueues]. [ParseEvents] finds their keys, and [Hints] has their
// paths looked at.
//
// An event is only a hint that a key may have changed. The leader then asks the bucket about that key, so events that are lost, late,
// repeated or forged cannot make the namespace wrong.
//
// What does a bucket event do? Any master passes its key to the leader, which sends one HEAD and loads the answer like any lookup
// (hints.go).

// EventKey names an object.
type EventKey struct{ Bucket, Name string }

// notification has the fields of all forms.
type notification struct {
	Records []record
	Detail  *object // EventBridge
	Type    string  // SNS
	Message json.RawMessage
	Event   json.RawMessage // the test message of S3
}

type record struct {
	EventSource string
	EventName   string
	S3          *object
	COS         *struct {
		COSBucket struct{ Name, AppID string }
		COSObject struct{ Key string }
	}
}

type object struct {
	Bucket struct{ Name string }
	Object struct{ Key string }
}

var errUnknownForm = errors.New("not a bucket notification of S3, MinIO or COS")

// ParseEvents returns the keys that a notification may be about. It takes the forms of S3, MinIO, COS and EventBridge, also inside a message of SNS.
func ParseEvents(body []byte) ([]EventKey, error) {
	var n notification
	if json.Unmarshal(body, &n) != nil {
		return nil, errUnknownForm
	}
	var inner string
	switch {
	case n.Type == "Notification" && json.Unmarshal(n.Message, &inner) == nil:
		return ParseEvents([]byte(inner))
	case n.Detail != nil && n.Detail.Bucket.Name != "":
		return spellings(n.Detail.Bucket.Name, n.Detail.Object.Key), nil
	case string(n.Event) == `"s3:TestEvent"`:
		return nil, nil
	case len(n.Records) == 0:
		return nil, errUnknownForm
	}
	var keys []EventKey
	for _, r := range n.Records {
		switch {
		case strings.Contains(r.EventName, "ObjectAccessed:"): // a read, such as the HEAD that answers an event
		case r.S3 != nil && r.EventSource == "minio:s3": // it always escapes, slashes included
			keys = append(keys, spellings(r.S3.Bucket.Name, r.S3.Object.Key)[0])
		case r.S3 != nil:
			keys = append(keys, spellings(r.S3.Bucket.Name, r.S3.Object.Key)...)
		case r.COS != nil:
			name, app := r.COS.COSBucket.Name, r.COS.COSBucket.AppID
			key := strings.TrimPrefix(r.COS.COSObject.Key, "/"+app+"/"+name+"/")
			keys = append(keys, spellings(strings.TrimSuffix(name, "-"+app)+"-"+app, strings.TrimPrefix(key, "/"))...)
		default:
			return nil, errUnknownForm
		}
	}
	return slices.DeleteFunc(keys, func(k EventKey) bool { return k.Bucket == "" || k.Name == "" }), nil
}

// spellings returns what a key in a notification may stand for, the likeliest first. S3 escapes keys as in a query, others as in a path or not
// at all. A wrong guess costs one request at most.
func spellings(bucket, written string) (keys []EventKey) {
	inQuery, _ := url.QueryUnescape(written) // empty if it is not escaped so
	inPath, _ := url.PathUnescape(written)
	for _, name := range []string{inQuery, inPath} {
		if k := (EventKey{bucket, name}); name != "" && name != written && utf8.ValidString(name) && !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	return append(keys, EventKey{bucket, written})
}

const (
	mostBody    = 1 << 20
	takenWithin = 10 * time.Second
)

// EventEndpoint takes notifications that are posted with a token.
type EventEndpoint struct {
	Token string // empty: nothing is taken
	Take  func(context.Context, []EventKey) error
}

// ServeHTTP implements [http.Handler].
func (e EventEndpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case e.Token == "":
		http.Error(w, "This master takes no bucket events: set goosefs.master.events.token.", http.StatusNotFound)
		return
	case !e.authorized(r):
		http.Error(w, "Send goosefs.master.events.token as a bearer token, or as the password of basic authentication.", http.StatusUnauthorized)
		return
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(takenWithin)) // not every writer has deadlines
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, mostBody))
	var keys []EventKey
	if err == nil && len(body) > 0 { // senders probe with an empty one
		keys, err = ParseEvents(body)
	}
	if err != nil {
		status := http.StatusBadRequest
		if errors.As(err, new(*http.MaxBytesError)) {
			status = http.StatusRequestEntityTooLarge
		}
		http.Error(w, err.Error(), status)
		return
	}
	if len(keys) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), takenWithin)
	defer cancel()
	if err := e.Take(ctx, keys); err != nil {
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

func (e EventEndpoint) authorized(r *http.Request) bool {
	_, given, basic := r.BasicAuth()
	if !basic {
		given = strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	}
	got, want := sha256.Sum256([]byte(given)), sha256.Sum256([]byte(e.Token))
	return subtle.ConstantTimeCompare(got[:], want[:]) == 1
}

const (
	receiversEach = 4
	applyWithin   = 10 * time.Second // or the queue delivers the message again
	mountsEvery   = time.Second      // between two looks at the mounts
	leastPause    = time.Second      // after a failure
	mostPause     = 30 * time.Second
	emptyEvery    = 250 * time.Millisecond // bounds the requests to a queue that answers at once without a message
)

// EventQueues receives the notifications from the queues that mounts name.
type EventQueues struct {
	Mounts func() []metastore.Mount
	// Source returns what the source of a mount is opened with.
	Source func(metastore.Mount) (uri string, options map[string]string)
	// Open returns nil if the options name no queue.
	Open func(uri string, options map[string]string) (ufs.EventQueue, error)
	// Apply returns nil once the namespace has the present state of the keys.
	Apply    func(context.Context, []EventKey) error
	Failures *EventFailures
	Log      *slog.Logger
}

// subscription is the receivers of one mount.
type subscription struct {
	options map[string]string
	stop    context.CancelFunc
}

// Run receives until ctx ends. It follows changes of the mounts and their options.
func (q EventQueues) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	current := map[int64]subscription{}
	for going := true; going; going = retry.Sleep(ctx, mountsEvery) {
		former := current
		current = make(map[int64]subscription, len(former))
		for _, m := range q.Mounts() {
			uri, options := q.Source(m)
			if s, has := former[m.ID]; has && maps.Equal(s.options, options) {
				current[m.ID] = s
				delete(former, m.ID)
				continue
			}
			own, stop := context.WithCancel(ctx)
			current[m.ID] = subscription{options, stop}
			running.Go(func() { q.subscribe(own, m.Path, uri, options) })
		}
		for _, s := range former {
			s.stop()
		}
	}
}

func (q EventQueues) subscribe(ctx context.Context, mount, uri string, options map[string]string) {
	log, state := q.Log.With("mount", mount), q.Failures.add(mount)
	defer q.Failures.queues.Delete(state)
	queue, err := q.Open(uri, options)
	for ; err != nil; queue, err = q.Open(uri, options) {
		log.Warn("cannot open the queue of bucket events", "err", err)
		state.receive.Store(new(err))
		if !retry.Sleep(ctx, mostPause) {
			return
		}
	}
	state.receive.Store(nil)
	if queue == nil {
		return
	}
	defer queue.Close()
	var receivers sync.WaitGroup
	defer receivers.Wait()
	for range receiversEach {
		receivers.Go(func() { q.keepReceiving(ctx, queue, state, log) })
	}
}

func (q EventQueues) keepReceiving(ctx context.Context, queue ufs.EventQueue, state *queueState, log *slog.Logger) {
	backoff := retry.Backoff{First: leastPause, Most: mostPause}
	for ctx.Err() == nil {
		began := time.Now()
		n, err := q.receive(ctx, queue, state, log)
		if err != nil && ctx.Err() == nil {
			log.Warn("cannot receive bucket events", "err", err)
			backoff.Wait(ctx)
			continue
		}
		if backoff.Reset(); n == 0 {
			retry.Sleep(ctx, emptyEvery-time.Since(began))
		}
	}
}

// receive takes one batch, deletes the messages that have been applied, and returns their number. A message that is no notification
// may be another program's, so it stays in the queue.
func (q EventQueues) receive(ctx context.Context, queue ufs.EventQueue, state *queueState, log *slog.Logger) (int, error) {
	messages, err := queue.Receive(ctx)
	if state.receive.Store(new(err)); err != nil {
		return 0, err
	}
	applying, cancel := context.WithTimeout(ctx, applyWithin)
	defer cancel()
	var looks sync.WaitGroup
	applied := make([]bool, len(messages))
	for i, m := range messages {
		keys, err := ParseEvents([]byte(m.Body))
		if err != nil {
			log.Warn("leaving a message in the queue of bucket events", "err", err)
			continue
		}
		looks.Go(func() { applied[i] = q.Apply(applying, keys) == nil })
	}
	looks.Wait()
	var done []ufs.EventMessage
	for i, m := range messages {
		if applied[i] {
			done = append(done, m)
		}
	}
	if len(done) == 0 {
		return 0, nil
	}
	err = queue.Delete(ctx, done)
	state.delete.Store(&err)
	return len(done), err
}

// EventFailures records which queues fail. The zero value is ready.
type EventFailures struct {
	queues sync.Map // from *queueState to the path of its mount
}

// queueState has the results of the last calls to a queue.
type queueState struct{ receive, delete atomic.Pointer[error] }

func (f *EventFailures) add(mount string) *queueState {
	state := &queueState{}
	f.queues.Store(state, mount)
	return state
}

// ByMount returns the errors of the failing queues, by the paths of their mounts.
func (f *EventFailures) ByMount() map[string]error {
	failing := map[string]error{}
	for key, mount := range f.queues.Range {
		state := key.(*queueState)
		for _, err := range []*error{state.delete.Load(), state.receive.Load()} {
			if err != nil && *err != nil {
				failing[mount.(string)] = *err
			}
		}
	}
	return failing
}
