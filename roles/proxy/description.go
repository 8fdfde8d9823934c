package proxy

import (
	"context"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"

	"github.com/minio/minio-go/v7/pkg/tags"
)

const (
	metadataPrefix = "x-amz-meta-"
	maxMetadata    = 2 << 10 // bytes of names and values, as in S3
)

// keptHeaders are those that come back with an object, besides the user's metadata.
func keptHeaders() []string {
	return []string{"cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires"}
}

// descriptionOf is what the headers of a request say of its object.
func descriptionOf(h http.Header) (*clusterpb.ObjectDescription, error) {
	d, size := &clusterpb.ObjectDescription{Headers: map[string][]byte{}, Put: true}, 0
	for name, values := range h {
		name, value := strings.ToLower(name), strings.Join(values, ",")
		if name == "content-encoding" {
			value = withoutChunked(value)
		}
		if own, is := strings.CutPrefix(name, metadataPrefix); is {
			d.Headers[strings.ToValidUTF8(name, "")], size = []byte(value), size+len(own)+len(value)
		} else if value != "" && slices.Contains(keptHeaders(), name) {
			d.Headers[name] = []byte(value)
		}
	}
	if size > maxMetadata {
		return nil, s3api.MetadataTooLarge.Errorf("The metadata has %d bytes, at most %d are allowed.", size, maxMetadata)
	}
	var err error
	d.Tags, err = tagsOf(h)
	return d, err
}

// withoutChunked is a Content-Encoding without the encoding that the proxy undoes.
func withoutChunked(encodings string) string {
	others := slices.DeleteFunc(strings.Split(encodings, ","), func(e string) bool { return strings.TrimSpace(e) == "aws-chunked" })
	return strings.TrimSpace(strings.Join(others, ","))
}

// checksumText is the checksum of a description as clients see it.
func checksumText(d *clusterpb.ObjectDescription) string {
	text := base64.StdEncoding.EncodeToString(d.GetChecksum())
	if d.GetComposite() {
		text += fmt.Sprint("-", d.GetParts())
	}
	return text
}

const (
	composite  = "COMPOSITE"
	fullObject = "FULL_OBJECT"
)

// checksumType is empty without an algorithm.
func checksumType(d *clusterpb.ObjectDescription) string {
	switch {
	case d.GetChecksumAlgorithm() == "":
		return ""
	case d.GetComposite():
		return composite
	}
	return fullObject
}

func setChecksum(h http.Header, d *clusterpb.ObjectDescription) {
	if a := s3api.Algorithm(d.GetChecksumAlgorithm()); a != "" {
		h.Set(a.Header(), checksumText(d))
		h.Set("X-Amz-Checksum-Type", checksumType(d))
	}
}

func setETag(h http.Header, d *clusterpb.ObjectDescription) {
	h["ETag"] = []string{quoted(d.GetEtag())} // some clients know no other spelling
}

// element is XML whose name is not fixed, such as ChecksumCRC32.
type element struct {
	XMLName xml.Name
	Text    string `xml:",chardata"`
}

const checksumElement = "Checksum"

// checksumOf is the checksum of a description in XML; nil if it has none.
func checksumOf(d *clusterpb.ObjectDescription) *element {
	if d.GetChecksumAlgorithm() == "" {
		return nil
	}
	return &element{xml.Name{Local: checksumElement + d.GetChecksumAlgorithm()}, checksumText(d)}
}

// mount is one of a cluster.
type mount struct {
	cluster string
	id      int64
}

// describe tells the headers of an object. The masters read those of an object that another program has put from its bucket. With
// present they also ask for what may have changed there since, such as tags.
func (q *request) describe(ctx context.Context, info client.Info, present bool) (*clusterpb.ObjectDescription, error) {
	in := mount{info.ClusterID, info.MountID}
	if _, plain := q.proxy.plain.Load(in); plain || info.Dir || info.Persistence == "NOT_PERSISTED" || info.Description != nil && !present {
		return info.Object(), nil
	}
	reply, err := q.fs.DescribeObject(ctx, info, present)
	if reply.GetPlain() {
		q.proxy.plain.Store(in, true)
	}
	return reply.GetDescription(), err
}

// describeForRead is describe for an object that is served also while its bucket does not answer: it then has no headers. It fails only
// at the first try, if the bucket has another version.
func (q *request) describeForRead(info client.Info, first bool) (*clusterpb.ObjectDescription, error) {
	looking, cancel := context.WithTimeout(q.ctx, q.proxy.options.lookFor)
	defer cancel()
	d, err := q.describe(looking, info, false)
	if err == nil || first && errnoOf(err) == syscall.ESTALE {
		return d, err
	}
	q.proxy.log.Warn("an object is served without the headers that its bucket has", "path", info.Path, "err", err)
	return info.Object(), nil
}

// present finds an object and its headers as its source has them now.
func (q *request) present(o object) (info client.Info, d *clusterpb.ObjectDescription, err error) {
	for range readTries {
		if info, err = q.stat(o, true); err != nil {
			break
		}
		if d, err = q.describe(q.ctx, info, true); errnoOf(err) != syscall.ESTALE {
			break
		}
	}
	return info, d, err
}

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
