package proxy

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/rights"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
)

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
