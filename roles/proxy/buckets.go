package proxy

import (
	"encoding/xml"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/roles/proxy/s3api"
)

const maxBuckets = 10_000 // in one answer

type bucketEntry struct{ Name, CreationDate string }

type listBucketsResult struct {
	XMLName xml.Name `xml:"ListAllMyBucketsResult"`
	result
	Owner             *owner
	Buckets           struct{ Bucket []bucketEntry }
	Prefix            string `xml:",omitempty"`
	ContinuationToken string `xml:",omitempty"`
}

// listBuckets lists the top directories, but for hidden ones.
func (q *request) listBuckets() error {
	most, err := q.number("max-buckets", 1, maxBuckets, maxBuckets)
	if err != nil {
		return err
	}
	answer := listBucketsResult{Owner: ownerOf(q.user), Prefix: q.query.Get("prefix")}
	listed := &answer.Buckets.Bucket
	top, err := q.topDirectories()
	if err != nil {
		return err
	}
	for _, info := range top {
		if info.Name[0] == '.' || !strings.HasPrefix(info.Name, answer.Prefix) || info.Name <= q.query.Get("continuation-token") {
			continue
		}
		if len(*listed) == int(most) {
			answer.ContinuationToken = (*listed)[most-1].Name
			break
		}
		*listed = append(*listed, bucketEntry{info.Name, timestamp(info.Created)})
	}
	q.send(http.StatusOK, answer)
	return nil
}

// topDirectories returns those of / in all sources, sorted by name.
func (q *request) topDirectories() (top []client.Info, err error) {
	for _, s := range q.sources {
		for info, err := range s.fs.List(q.ctx, "/", client.StatOptions{}) {
			if err != nil {
				return nil, err
			}
			if info.Dir {
				top = append(top, info)
			}
		}
	}
	slices.SortStableFunc(top, func(a, b client.Info) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(top, func(a, b client.Info) bool { return a.Name == b.Name }), nil
}

func (q *request) headBucket() error {
	if _, err := q.statBucket(q.bucket); err != nil {
		return err
	}
	q.w.Header().Set("X-Amz-Bucket-Region", "us-east-1")
	q.begin(http.StatusOK)
	return nil
}

// getBucketLocation names the default region. Requests may be signed for any.
func (q *request) getBucketLocation() error {
	if _, err := q.statBucket(q.bucket); err != nil {
		return err
	}
	q.send(http.StatusOK, struct {
		XMLName xml.Name `xml:"LocationConstraint"`
		result
	}{})
	return nil
}

// createBucket succeeds for a bucket that the user has already, as S3's default region does. The region in the body does not count.
func (q *request) createBucket() error {
	info, err := q.fs.Stat(q.ctx, q.path(), client.StatOptions{})
	switch mistaken := q.checkForBucket(); {
	case isAbsent(err) && !validBucket(q.bucket):
		return s3api.InvalidBucketName.Errorf("The name of a new bucket has 3 to 63 lower-case letters, digits, dots and dashes, and begins and ends with a letter or a digit.")
	case mistaken != nil:
		return mistaken
	case isAbsent(err):
		err = q.fs.Mkdir(q.ctx, q.path(), client.MkdirOptions{AllowExists: true})
	case err == nil && (!info.Dir || info.Owner != q.user):
		return s3api.BucketAlreadyExists.Errorf("%s exists, and belongs to %s.", q.path(), info.Owner)
	}
	if err == nil {
		q.w.Header().Set("Location", "/"+q.bucket)
		q.begin(http.StatusOK)
	}
	return err
}

// validBucket says whether S3 takes a name for a new bucket.
func validBucket(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || strings.Trim(label, "-") != label || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
			return false
		}
	}
	_, notAddress := netip.ParseAddr(name)
	return 3 <= len(name) && len(name) <= 63 && notAddress != nil
}

func (q *request) deleteBucket() error {
	if err := q.checkForBucket(); err != nil {
		return err
	}
	if _, err := q.statBucket(q.bucket); err != nil {
		return err
	}
	err := q.fs.Remove(q.ctx, q.path(), client.RemoveOptions{})
	if errnoOf(err) == syscall.ENOTEMPTY {
		return s3api.BucketNotEmpty.Errorf("%v", err)
	}
	if err == nil {
		q.begin(http.StatusNoContent)
	}
	return err
}
