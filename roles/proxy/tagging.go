package proxy

import (
	"encoding/xml"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"

	"github.com/minio/minio-go/v7/pkg/tags"
)

type tag struct{ Key, Value string }

type tagging struct {
	XMLName xml.Name `xml:"Tagging"`
	TagSet  struct{ Tag []tag }
}

// checkTags turns a list into a set, if a bucket would take it.
func checkTags(list []tag) (map[string]string, error) {
	set := map[string]string{}
	for _, t := range list {
		if _, twice := set[t.Key]; twice {
			return nil, s3api.InvalidTag.Errorf("The tag %.128q is given twice.", t.Key)
		}
		set[t.Key] = t.Value
	}
	if _, err := tags.NewTags(set, true); err != nil {
		return nil, s3api.InvalidTag.Errorf("%v.", err)
	}
	return set, nil
}

// tagsOf reads x-amz-tagging.
func tagsOf(h http.Header) (map[string]string, error) {
	query, err := url.ParseQuery(h.Get("X-Amz-Tagging"))
	if err != nil {
		return nil, s3api.InvalidArgument.Errorf("x-amz-tagging must be escaped as the query of a URL.")
	}
	var list []tag
	for key, values := range query {
		for _, value := range values {
			list = append(list, tag{key, value})
		}
	}
	return checkTags(list)
}

func (q *request) getObjectTagging() error {
	_, d, err := q.present(q.object)
	if err != nil {
		return err
	}
	var answer struct {
		XMLName xml.Name `xml:"Tagging"`
		result
		TagSet struct{ Tag []tag }
	}
	for _, key := range slices.Sorted(maps.Keys(d.GetTags())) {
		answer.TagSet.Tag = append(answer.TagSet.Tag, tag{key, d.GetTags()[key]})
	}
	q.send(http.StatusOK, answer)
	return nil
}

func (q *request) putObjectTagging() error {
	var req tagging
	b, err := q.body()
	if err == nil {
		err = readXML(b, &req)
	}
	if err != nil {
		return err
	}
	set, err := checkTags(req.TagSet.Tag)
	if err != nil {
		return err
	}
	return q.tag(set, http.StatusOK)
}

func (q *request) deleteObjectTagging() error { return q.tag(nil, http.StatusNoContent) }

func (q *request) tag(set map[string]string, status int) error {
	if q.directory() {
		return s3api.NotImplemented.Errorf("The key %s ends with a slash, so it is a directory, whose tags cannot be changed.", q.key)
	}
	err := q.fs.TagObject(q.ctx, &clusterpb.TagObjectRequest{Path: q.path(), Tags: set})
	if err == nil {
		q.begin(status)
	}
	return err
}
