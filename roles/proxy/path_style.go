package proxy

import (
	"net/http"
	"strings"

	"goosefs/roles/proxy/s3api"
)

const usePathStyle = "Set the client to use path style: http://HOST:PORT/BUCKET/KEY."

// checkForBucket refuses a request to create or delete a bucket that was meant for an object: some SDKs name the operation in x-id, and
// the body of an object is no configuration.
func (q *request) checkForBucket() error {
	if strings.HasSuffix(q.query.Get("x-id"), "Object") || q.r.Header.Get("X-Amz-Copy-Source") != "" {
		return s3api.InvalidRequest.Errorf("The request is for an object, but its path names only a bucket. %s", usePathStyle)
	}
	if q.r.Method != http.MethodPut || q.r.ContentLength == 0 {
		return nil
	}
	b, err := q.body()
	if err != nil {
		return err
	}
	err = readXML(b, &struct {
		XMLName struct{} `xml:"CreateBucketConfiguration"`
	}{})
	switch {
	case err == nil || errorOf(err).Code != s3api.MalformedXML && errorOf(err).Code != s3api.MaxMessageLengthExceeded:
		return err
	case errorOf(err).Code == s3api.MalformedXML && b.read == 0:
		return nil
	}
	return s3api.MalformedXML.Errorf("The path names only a bucket, but the body is no CreateBucketConfiguration. %s", usePathStyle)
}
