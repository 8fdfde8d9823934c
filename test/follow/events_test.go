package follow

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/s3test"
	"goosefs/test/standin"
	"goosefs/test/wait"
	"goosefs/ufs/s3"
)

// The source has no sync interval, so all that shows is due to events.
func TestEventsShowWithoutListing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, rolestest.Options{})
		for _, key := range []string{"d/changed", "d/gone", "d/stays", "d/file", "d/sub/last", "idle/f"} {
			s.bucket.Put(key, []byte("1"))
		}
		tree{}.read(t, s.fs, "/d")
		time.Sleep(time.Minute)
		const untouched, removed = -3, -2
		for i, c := range []struct {
			key         string
			put         int
			path        string
			want        int64
			heads, list int
		}{
			{"d/new", 2, "/d/new", 2, 1, 0},
			{"d/changed", 3, "/d/changed", 3, 1, 0},
			{"d/gone", removed, "/d/gone", removed, 1, 0},
			{"d/a b+c", 4, "/d/a b+c", 4, 3, 0},
			{"d/x/y/deep", 5, "/d/x/y/deep", 5, 1, 0},
			{"d/empty/", 0, "/d/empty", -1, 1, 0},
			{"d/file/below", 6, "/d/file/below", 6, 1, 0},
			{"d/x", 7, "/d/x", -1, 1, 0},                // a directory hides an object
			{"d/stays", untouched, "/d/stays", 1, 1, 0}, // repeated or forged
			{"d/never/was", untouched, "/d/never", removed, 1, 0},
			{"d/.goosefs-attrs-1/", untouched, "/d/.goosefs-attrs-1", removed, 0, 0},
			{"idle/g", 1, "/d", -1, 0, 0},
			{"d/sub/last", removed, "/d/sub", removed, 1, 1},
			{"d/empty/", removed, "/d/empty", removed, 1, 1},
		} {
			if c.put == removed {
				s.bucket.Delete(c.key)
			} else if c.put != untouched {
				s.bucket.Put(c.key, make([]byte, c.put))
			}
			heads, lists := s.bucket.Asked(standin.Head), s.bucket.Asked(standin.List)
			if status := s.notify(i%3, c.key); status != http.StatusOK {
				t.Fatalf("master %d answers %d", i%3, status)
			}
			time.Sleep(time.Second)
			got := lengthOf(t, s.fs, c.path)
			if heads, lists = s.bucket.Asked(standin.Head)-heads, s.bucket.Asked(standin.List)-lists; got != c.want || heads != c.heads || lists != c.list {
				t.Errorf("%+v: length %d after %d HEAD and %d LIST", c, got, heads, lists)
			}
		}
		leader := s.Leader()
		s.StopMaster((leader + 1) % 3)
		s.StopMaster(leader)
		time.Sleep(10 * time.Second)
		if status := s.notify((leader+2)%3, "d/new"); status != http.StatusServiceUnavailable {
			t.Errorf("without a leader: %d", status)
		}
	})
}

func TestEventDuringAListing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, rolestest.Options{Masters: 1})
		s.bucket.Put("d/f", []byte("1"))
		lengthOf(t, s.fs, "/d")
		s.slowListings.Store(true)
		for _, length := range []int64{2, 3} { // during the first listing, and during a later one
			time.AfterFunc(time.Second, func() {
				s.bucket.Put("d/f", make([]byte, length))
				s.notify(0, "d/f")
			})
			for _, err := range s.fs.List(t.Context(), "/d", client.StatOptions{Sync: true}) {
				must(t, err)
			}
			time.Sleep(time.Second)
			if got := lengthOf(t, s.fs, "/d/f"); got != length {
				t.Errorf("%d bytes, want %d", got, length)
			}
		}
	})
}

func TestEventShowsAnotherClustersLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, rolestest.Options{Masters: 1})
		s.bucket.Put("d/f", nil)
		tree{}.read(t, s.fs, "/")
		time.Sleep(time.Minute)
		s.bucket.Put("d/.goosefs-attrs-1/", nil)
		s.bucket.Put("d/link", []byte("f"), "X-Amz-Meta-Mode", "41471")
		s.notify(0, "d/link")
		time.Sleep(time.Second)
		if info, err := s.fs.Stat(t.Context(), "/d/link", client.StatOptions{}); err != nil || info.Symlink != "f" {
			t.Errorf("a link to %q: %v", info.Symlink, err)
		}
	})
}

// mountReal mounts a new bucket of a server at /b, without a sync interval, and lists it.
func mountReal(t *testing.T, f *client.FS, g *s3test.Gateway, more map[string]string) (bucket string) {
	bucket = g.Bucket(t)
	must(t, g.Put(t.Context(), bucket, "in/d/first", []byte("1")))
	options := map[string]string{"fs.s3a.endpoint": "http://" + g.Endpoint, "aws.accessKeyId": g.Key, "aws.secretKey": g.Secret}
	maps.Copy(options, more)
	must(t, f.Mount(t.Context(), "/b", "s3://"+bucket+"/in", client.MountOptions{Options: options}))
	tree{}.read(t, f, "/b")
	return bucket
}

// followsWriter changes a bucket, and waits for each change to show.
func followsWriter(t *testing.T, f *client.FS, g *s3test.Gateway, bucket string) {
	for _, name := range []string{"plain", "a b+c=ü", "100%25"} {
		for _, length := range []int64{1, 2, -2} {
			if length > 0 {
				must(t, g.Put(t.Context(), bucket, "in/d/"+name, make([]byte, length)))
			} else {
				must(t, g.Remove(t.Context(), bucket, "in/d/"+name))
			}
			began := time.Now()
			wait.Until(t, fmt.Sprintf("%s has the length %d", name, length), func() bool { return lengthOf(t, f, "/b/d/"+name) == length })
			t.Logf("%s shows after %s", name, time.Since(began))
		}
	}
}

func TestWebhookOfVersitygw(t *testing.T) {
	t.Parallel()
	endpoint := httptest.NewUnstartedServer(nil)
	defer endpoint.Close()
	events := http.NewServeMux() // the server wants an answer before the cluster is there
	endpoint.Config.Handler = events
	endpoint.Start()
	g := s3test.StartNotifying(t, "http://any:"+token+"@"+endpoint.Listener.Addr().String()+"/events")
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, EventsToken: token})
	events.Handle("POST /events", c.Masters[0].Events())
	f := c.Client()
	followsWriter(t, f, g, mountReal(t, f, g, nil))
}

// sqs makes a call to moto, which wants the service in the signature and checks no more.
func sqs(t *testing.T, g *s3test.Gateway, action, body string, answer any) {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+g.Endpoint+"/", strings.NewReader(body))
	must(t, err)
	r.Close = true
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set("X-Amz-Target", "AmazonSQS."+action)
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential="+g.Key+"/20260101/us-east-1/sqs/aws4_request, SignedHeaders=host, Signature=0")
	response, err := http.DefaultClient.Do(r)
	must(t, err)
	defer response.Body.Close()
	must(t, json.NewDecoder(response.Body).Decode(answer))
}

func TestQueueOfMoto(t *testing.T) {
	t.Parallel()
	g := s3test.StartMoto(t)
	var queue struct{ QueueURL string }
	sqs(t, g, "CreateQueue", `{"QueueName":"events"}`, &queue)
	if !strings.HasPrefix(queue.QueueURL, "http://"+g.Endpoint+"/") {
		t.Fatalf("the queue is at %q", queue.QueueURL)
	}
	attributes := func() map[string]string {
		var answer struct{ Attributes map[string]string }
		sqs(t, g, "GetQueueAttributes", fmt.Sprintf(`{"QueueUrl":%q,"AttributeNames":["All"]}`, queue.QueueURL), &answer)
		return answer.Attributes
	}
	f := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}).Client()
	bucket := mountReal(t, f, g, map[string]string{s3.QueueOption: queue.QueueURL})
	must(t, g.NotifyQueue(t.Context(), bucket, attributes()["QueueArn"]))
	followsWriter(t, f, g, bucket)
	wait.Until(t, "the queue is empty", func() bool {
		a := attributes()
		return a["ApproximateNumberOfMessages"] == "0" && a["ApproximateNumberOfMessagesNotVisible"] == "0"
	})
}
