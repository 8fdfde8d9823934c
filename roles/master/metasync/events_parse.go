package metasync

import (
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"
)

// FORMERLY Package events takes the notifications of buckets, from an HTTP endpoint and from queues.
//
// An event is only a hint that a key may have changed. The leader then asks the bucket about that key, so events that are lost, late,
// repeated or forged cannot make the namespace wrong.
//
// endpoint.go and queues.go receive notifications, parse.go finds their keys, and hints.go has their paths looked at.
//
// What does a bucket event do? Any master passes its key to the leader, which sends one HEAD and loads the answer like any lookup
// (hints.go, roles/master/internal/metasync/sync_key.go).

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
