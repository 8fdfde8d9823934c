package proxy

import (
	"context"
	"encoding/xml"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
)

const maxPartNumber = 10_000

func uploadID(upload int64) string { return fmt.Sprintf("%016x", upload) }

func parseUploadID(text string) (int64, error) {
	id, err := strconv.ParseUint(text, 16, 63)
	if err != nil || id == 0 {
		return 0, s3api.NoSuchUpload.Errorf("%.64q is not the id of an upload.", text)
	}
	return int64(id), nil
}

// upload is the id of the request's.
func (q *request) upload() (int64, error) {
	if q.directory() {
		return 0, s3api.NoSuchUpload.Errorf("A directory has no uploads.")
	}
	return parseUploadID(q.query.Get("uploadId"))
}

// parts describes the upload of the request, with up to limit parts behind one.
func (q *request) parts(after, limit int32) (*clusterpb.PartPage, error) {
	id, err := q.upload()
	if err != nil {
		return nil, err
	}
	return q.fs.ListParts(q.ctx, &clusterpb.ListPartsRequest{Path: q.path(), Upload: id, After: after, Limit: limit})
}

func (q *request) createMultipartUpload() error {
	d, err := uploadDescriptionOf(q.r.Header)
	switch {
	case err != nil:
		return err
	case q.directory():
		return s3api.InvalidArgument.Errorf("The key %s ends with a slash, so it is a directory, which has no parts.", q.key)
	case q.checkNew() != nil:
		return q.checkNew()
	}
	id, err := q.fs.StartMultipart(q.ctx, &clusterpb.StartMultipartRequest{Path: q.path(), Description: d})
	if err != nil {
		return err
	}
	if a := d.GetChecksumAlgorithm(); a != "" {
		q.w.Header().Set("X-Amz-Checksum-Algorithm", a)
		q.w.Header().Set("X-Amz-Checksum-Type", checksumType(d))
	}
	q.send(http.StatusOK, struct {
		XMLName xml.Name `xml:"InitiateMultipartUploadResult"`
		result
		Bucket, Key string
		UploadID    string `xml:"UploadId"`
	}{Bucket: q.bucket, Key: q.key, UploadID: uploadID(id)})
	return nil
}

// uploadDescriptionOf is [descriptionOf] with the kind of checksum that the object is to have.
func uploadDescriptionOf(h http.Header) (*clusterpb.ObjectDescription, error) {
	d, err := descriptionOf(h)
	if err != nil {
		return nil, err
	}
	a, err := parseAlgorithm(h.Get("X-Amz-Checksum-Algorithm"))
	switch kind := h.Get("X-Amz-Checksum-Type"); {
	case err != nil || a == "":
		return d, err
	case kind == "":
		d.Composite = a != s3api.CRC64NVME
	case kind == composite:
		d.Composite = true
	case kind != fullObject || !a.Joins():
		return nil, s3api.InvalidRequest.Errorf("The checksum type %.32s is not possible with %s.", kind, a)
	}
	d.ChecksumAlgorithm = string(a)
	return d, nil
}

func (q *request) uploadPart() error {
	b, err := q.body()
	if err != nil {
		return err
	}
	d, err := q.addPart(b)
	if err != nil {
		return err
	}
	setETag(q.w.Header(), d)
	setChecksum(q.w.Header(), d)
	q.begin(http.StatusOK)
	return nil
}

// addPart makes a body the part that the request names.
func (q *request) addPart(b *body) (*clusterpb.ObjectDescription, error) {
	number, err := q.number("partNumber", 1, maxPartNumber, 0)
	if err != nil || number == 0 {
		return nil, s3api.InvalidArgument.Errorf("partNumber must be a number from 1 to %d.", maxPartNumber)
	}
	page, err := q.parts(0, 0)
	if err != nil {
		return nil, err
	}
	if a, known := s3api.ParseAlgorithm(page.GetUpload().GetDescription().GetChecksumAlgorithm()); known {
		b.keep(a)
	}
	d := &clusterpb.ObjectDescription{}
	if len(q.originals) > 0 {
		d.Original = &clusterpb.CopiedRights{Mode: q.originals[0].ModeWithoutACL(), Group: q.originals[0].Group}
	}
	return d, q.store(b, q.placePart(page.GetUpload().GetId(), number, b.length), func(ctx context.Context, written *clusterpb.NewBytes) error {
		return q.fs.AddPart(ctx, &clusterpb.AddPartRequest{Path: q.path(), Upload: page.GetUpload().GetId(), Number: number, Bytes: written, Description: b.describe(d)})
	})
}

func (q *request) abortMultipartUpload() error {
	id, err := q.upload()
	if err == nil {
		err = q.fs.AbortMultipart(q.ctx, &clusterpb.AbortMultipartRequest{Path: q.path(), Upload: id})
	}
	if err == nil {
		q.begin(http.StatusNoContent)
	}
	return err
}

type listedUpload struct {
	Key              string
	UploadID         string `xml:"UploadId"`
	Initiator, Owner *owner
	StorageClass     string
	Initiated        string
}

func listedUploadOf(key string, u *clusterpb.MultipartUpload) listedUpload {
	return listedUpload{key, uploadID(u.GetId()), ownerOf(u.GetOwner()), ownerOf(u.GetOwner()), "STANDARD", timestamp(time.UnixMilli(u.GetStartedMs()))}
}

type listedPart struct {
	PartNumber         int32
	LastModified, ETag string
	Size               int64
	Checksum           *element
}

type listPartsResult struct {
	XMLName xml.Name `xml:"ListPartsResult"`
	result
	Bucket string
	listedUpload
	ChecksumAlgorithm                                string `xml:",omitempty"`
	ChecksumType                                     string `xml:",omitempty"`
	PartNumberMarker, NextPartNumberMarker, MaxParts int32
	IsTruncated                                      bool
	Part                                             []listedPart
}

func (q *request) listParts() error {
	limit, err := q.number("max-parts", 0, math.MaxInt32, maxListed)
	if err != nil {
		return err
	}
	after, err := q.number("part-number-marker", 0, math.MaxInt32, 0)
	if err != nil {
		return err
	}
	page, err := q.parts(after, min(limit, maxListed))
	if err != nil {
		return err
	}
	d := page.GetUpload().GetDescription()
	answer := listPartsResult{
		Bucket: q.bucket, listedUpload: listedUploadOf(q.key, page.GetUpload()), ChecksumAlgorithm: d.GetChecksumAlgorithm(), ChecksumType: checksumType(d),
		PartNumberMarker: after, MaxParts: limit, IsTruncated: page.GetTruncated() && limit > 0,
	}
	for _, p := range page.GetParts() {
		answer.NextPartNumberMarker = p.GetNumber()
		answer.Part = append(answer.Part, listedPart{
			p.GetNumber(), timestamp(time.UnixMilli(p.GetModifiedMs())), quoted(p.GetDescription().GetEtag()), p.GetLength(), checksumOf(p.GetDescription()),
		})
	}
	q.send(http.StatusOK, answer)
	return nil
}

type listUploadsResult struct {
	XMLName xml.Name `xml:"ListMultipartUploadsResult"`
	result
	Bucket, Prefix, KeyMarker string
	UploadIDMarker            string `xml:"UploadIdMarker"`
	NextKeyMarker             string
	NextUploadIDMarker        string `xml:"NextUploadIdMarker"`
	Delimiter                 string `xml:",omitempty"`
	EncodingType              string `xml:",omitempty"`
	MaxUploads                int32
	IsTruncated               bool
	Upload                    []listedUpload
	CommonPrefixes            []commonPrefix
}

func (q *request) listMultipartUploads() error {
	l, err := q.listing("max-uploads")
	if err != nil {
		return err
	}
	if _, err := q.statBucket(q.bucket); err != nil {
		return err
	}
	req := &clusterpb.ListMultipartsRequest{Path: q.path(), Prefix: l.prefix, AfterKey: q.query.Get("key-marker"), Limit: l.limit}
	req.AfterUpload, _ = parseUploadID(q.query.Get("upload-id-marker")) // what is none stands for all of the key
	page, err := q.fs.ListMultiparts(q.ctx, req)
	if err != nil {
		return err
	}
	answer := listUploadsResult{
		Bucket: q.bucket, Prefix: l.encode(l.prefix), KeyMarker: l.encode(req.AfterKey), UploadIDMarker: q.query.Get("upload-id-marker"),
		Delimiter: l.encode(l.delimiter), EncodingType: l.encoding, MaxUploads: l.limit, IsTruncated: page.GetTruncated() && l.limit > 0,
	}
	before := req.AfterKey
	for _, u := range page.GetUploads() {
		key := strings.TrimPrefix(u.GetPath(), q.path()+"/")
		if head, _, common := strings.Cut(strings.TrimPrefix(key, l.prefix), l.delimiter); !common || l.delimiter == "" {
			answer.Upload = append(answer.Upload, listedUploadOf(l.encode(key), u))
		} else if prefix := l.prefix + head + l.delimiter; !strings.HasPrefix(before, prefix) {
			answer.CommonPrefixes = append(answer.CommonPrefixes, commonPrefix{l.encode(prefix)})
		}
		before, answer.NextKeyMarker, answer.NextUploadIDMarker = key, l.encode(key), uploadID(u.GetId())
	}
	q.send(http.StatusOK, answer)
	return nil
}
