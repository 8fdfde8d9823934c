package proxy

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/rights"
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

const (
	minPart = 5 << 20 // bytes of each part but the last
	maxRuns = 256     // of parts of one length, that an object keeps
)

type completeRequest struct {
	XMLName xml.Name     `xml:"CompleteMultipartUpload"`
	Parts   []chosenPart `xml:"Part"`
}

type chosenPart struct {
	PartNumber int32
	ETag       string
	Others     []element `xml:",any"`
}

type completeResult struct {
	XMLName xml.Name `xml:"CompleteMultipartUploadResult"`
	result
	Location, Bucket, Key, ETag string
	Checksum                    *element
	ChecksumType                string `xml:",omitempty"`
}

func (q *request) completeMultipartUpload() error {
	var chosen completeRequest
	b, err := q.decodedBody(http.Header{}) // a checksum in the headers is that of the object
	if err == nil {
		err = readXML(b, &chosen)
	}
	if err != nil {
		return err
	}
	if len(chosen.Parts) == 0 {
		return s3api.MalformedXML.Errorf("The request names no part.")
	}
	req, err := q.completion(chosen.Parts)
	if err != nil {
		return err
	}
	return q.sendWhenDone(func() (any, error) {
		info, err := q.publish(context.WithoutCancel(q.ctx), req)
		if errnoOf(err) == syscall.ENODATA {
			err = s3api.InvalidPart.Errorf("%v", err)
		}
		d := info.Object()
		return completeResult{
			Location: s3api.EscapePath(q.r.URL.Path), Bucket: q.bucket, Key: q.key, ETag: quoted(d.GetEtag()), Checksum: checksumOf(d), ChecksumType: checksumType(d),
		}, err
	})
}

// completion is the call that makes an object of some parts.
func (q *request) completion(chosen []chosenPart) (*clusterpb.PutObjectRequest, error) {
	req, err := q.putRequest(nil)
	if err != nil {
		return nil, err
	}
	if req.Upload, err = q.upload(); err != nil {
		return nil, err
	}
	page, err := q.parts(0, maxPartNumber)
	if errnoOf(err) == syscall.EIDRM {
		return req, nil // the masters know whether an earlier request has completed it
	} else if err != nil {
		return nil, err
	}
	parts, err := chooseParts(page.GetParts(), chosen)
	if err != nil {
		return nil, err
	}
	var size int64
	for _, p := range parts {
		req.Parts, size = append(req.Parts, p.GetId()), size+p.GetLength()
		if original := p.GetDescription().GetOriginal(); original != nil {
			q.originals = append(q.originals, rights.File{Mode: original.GetMode(), Group: original.GetGroup()})
		}
	}
	req.Description = joined(page.GetUpload(), parts)
	return req, checkJoined(q.r.Header, req.Description, size)
}

// chooseParts finds the parts that a client names among those that it has uploaded.
func chooseParts(uploaded []*clusterpb.UploadedPart, chosen []chosenPart) (parts []*clusterpb.UploadedPart, err error) {
	for i, c := range chosen {
		if i > 0 && c.PartNumber <= chosen[i-1].PartNumber {
			return nil, s3api.InvalidPartOrder.Errorf("Part %d comes after part %d.", c.PartNumber, chosen[i-1].PartNumber)
		}
		at, found := slices.BinarySearchFunc(uploaded, c.PartNumber, func(p *clusterpb.UploadedPart, n int32) int { return cmp.Compare(p.GetNumber(), n) })
		if !found || !c.is(uploaded[at].GetDescription()) {
			return nil, s3api.InvalidPart.Errorf("Part %d was not uploaded, or has another ETag or checksum.", c.PartNumber)
		}
		parts = append(parts, uploaded[at])
	}
	for _, p := range parts[:max(0, len(parts)-1)] {
		if p.GetLength() < minPart {
			return nil, s3api.EntityTooSmall.Errorf("Part %d has %d bytes. All but the last need %d.", p.GetNumber(), p.GetLength(), minPart)
		}
	}
	return parts, nil
}

func (c chosenPart) is(d *clusterpb.ObjectDescription) bool {
	return unquoted(c.ETag) == d.GetEtag() && !slices.ContainsFunc(c.Others, func(e element) bool {
		return e.XMLName.Local == checksumElement+d.GetChecksumAlgorithm() && e.Text != "" && e.Text != checksumText(d)
	})
}

// joined describes the object that parts of an upload make.
func joined(upload *clusterpb.MultipartUpload, parts []*clusterpb.UploadedPart) *clusterpb.ObjectDescription {
	d := &clusterpb.ObjectDescription{
		Headers: upload.GetDescription().GetHeaders(), Tags: upload.GetDescription().GetTags(), Put: true, Upload: upload.GetId(), Parts: int32(len(parts)),
	}
	var etags, sums []s3api.ChecksumPart
	for i, p := range parts {
		etag, _ := hex.DecodeString(p.GetDescription().GetEtag()) // a proxy wrote it
		etags, sums = append(etags, s3api.ChecksumPart{Sum: etag}), append(sums, s3api.ChecksumPart{Sum: p.GetDescription().GetChecksum(), Length: p.GetLength()})
		if i == 0 || p.GetLength() != parts[i-1].GetLength() {
			d.PartRuns = append(d.PartRuns, &clusterpb.PartRun{Length: p.GetLength()})
		}
		d.PartRuns[len(d.PartRuns)-1].Count++
	}
	if d.Etag = fmt.Sprintf("%x-%d", s3api.MD5.Composite(etags), len(parts)); len(d.PartRuns) > maxRuns {
		d.PartRuns = nil
	}
	switch a, known := s3api.ParseAlgorithm(upload.GetDescription().GetChecksumAlgorithm()); {
	case known && upload.GetDescription().GetComposite():
		d.ChecksumAlgorithm, d.Checksum, d.Composite = string(a), a.Composite(sums), true
	case a.Joins():
		d.ChecksumAlgorithm, d.Checksum = string(a), a.Join(sums)
	}
	return d
}

// checkJoined compares an object with what the headers of the request say of it.
func checkJoined(h http.Header, d *clusterpb.ObjectDescription, size int64) error {
	if want := h.Get("X-Amz-Mp-Object-Size"); want != "" && want != fmt.Sprint(size) {
		return s3api.InvalidRequest.Errorf("The parts have %d bytes, not %.32s.", size, want)
	}
	for name := range h {
		a, err := algorithmOfHeader(name)
		if err != nil {
			return err
		}
		want, _, _ := strings.Cut(h.Get(name), "-")
		switch have, _, _ := strings.Cut(checksumText(d), "-"); {
		case a == "":
		case string(a) != d.GetChecksumAlgorithm():
			return s3api.InvalidRequest.Errorf("The upload was not created with the checksum %s.", a)
		case want != have:
			return s3api.BadDigest.Errorf("The %s of the request is not that of the parts.", a.Header())
		}
	}
	return nil
}
