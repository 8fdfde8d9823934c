package proxy

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"goosefs/client"
	"goosefs/roles/proxy/internal/checksum"
	"goosefs/roles/proxy/internal/s3err"
	"goosefs/wire/clusterpb"
)

type copyResult struct {
	XMLName xml.Name
	result
	LastModified, ETag string
	Checksum           *element
}

func copied(name string, d *clusterpb.ObjectDescription, modified time.Time) copyResult {
	return copyResult{XMLName: xml.Name{Local: name}, LastModified: timestamp(modified), ETag: quoted(d.GetEtag()), Checksum: checksumOf(d)}
}

// parseSource reads x-amz-copy-source. As at Amazon, a plus sign in it is a space.
func parseSource(header string) (object, error) {
	escaped, version, versioned := strings.Cut(header, "?versionId=")
	if versioned && version != nullVersion {
		return object{}, errVersion()
	}
	path, err := url.QueryUnescape(escaped)
	if err != nil || !strings.Contains(strings.Trim(path, "/"), "/") {
		return object{}, s3err.InvalidArgument.Errorf("x-amz-copy-source must be BUCKET/KEY, escaped as in a URL.")
	}
	return parseObject(path)
}

// source finds the object that is to be copied, as the store has it now, if its conditions hold.
func (q *request) source() (object, client.Info, error) {
	from, err := parseSource(q.r.Header.Get("X-Amz-Copy-Source"))
	if err != nil {
		return from, client.Info{}, err
	}
	info, err := q.stat(from, true)
	if err != nil {
		return from, info, err
	}
	unchanged, err := checkConditions(q.r.Header, "X-Amz-Copy-Source-", info.Object().GetEtag(), info.Modified)
	if unchanged {
		err = errPrecondition()
	}
	return from, info, err
}

// copyBytes answers with the result of use, which gets a span of a file as a body.
func (q *request) copyBytes(info client.Info, s span, use func(*body) (copyResult, error)) error {
	file := q.fs.OpenChecked(info)
	defer file.Close()
	b, err := newBody(io.NewSectionReader(fileAt{q.ctx, file}, s.offset, s.length), s.length)
	if err != nil {
		return err
	}
	return q.sendWhenDone(func() (any, error) { return use(b) })
}

type fileAt struct {
	ctx  context.Context
	file *client.File
}

func (f fileAt) ReadAt(p []byte, off int64) (int, error) { return f.file.ReadAt(f.ctx, p, off) }

func (q *request) copyObject() error {
	from, info, err := q.source()
	if err != nil {
		return err
	}
	old := info.Object()
	d := &clusterpb.ObjectDescription{Headers: old.GetHeaders()}
	switch directive := q.r.Header.Get("X-Amz-Metadata-Directive"); {
	case directive == "REPLACE":
		d, err = descriptionOf(q.r.Header)
	case directive != "" && directive != "COPY":
		err = s3err.InvalidArgument.Errorf("x-amz-metadata-directive must be COPY or REPLACE.")
	case from == q.object:
		err = s3err.InvalidRequest.Errorf("An object can be copied to itself only to replace its metadata.")
	}
	if err != nil {
		return err
	}
	algorithm, err := parseAlgorithm(q.r.Header.Get("X-Amz-Checksum-Algorithm"))
	if err != nil {
		return err
	}
	if inherited, known := checksum.Parse(old.GetChecksumAlgorithm()); known && algorithm == "" {
		algorithm = inherited
	}
	return q.copyBytes(info, span{length: info.Length}, func(b *body) (copyResult, error) {
		b.keep(algorithm)
		modified, err := q.put(b, d)
		return copied("CopyObjectResult", d, modified), err
	})
}

func (q *request) uploadPartCopy() error {
	_, info, err := q.source()
	if err != nil {
		return err
	}
	s, err := parseCopyRange(q.r.Header.Get("X-Amz-Copy-Source-Range"), info.Length)
	if err != nil {
		return err
	}
	return q.copyBytes(info, s, func(b *body) (copyResult, error) {
		d, err := q.addPart(b)
		return copied("CopyPartResult", d, time.Now()), err
	})
}

// parseCopyRange is stricter than [parseRange]: the range has both ends, and is within the object.
func parseCopyRange(header string, size int64) (span, error) {
	if header == "" {
		return span{length: size}, nil
	}
	var first, last int64
	const form = "bytes=%d-%d"
	if _, err := fmt.Sscanf(header, form, &first, &last); err != nil || header != fmt.Sprintf(form, first, last) || first < 0 || last < first {
		return span{}, s3err.InvalidArgument.Errorf("x-amz-copy-source-range must be bytes=FIRST-LAST.")
	}
	if last >= size {
		return span{}, s3err.InvalidRange.Errorf("The range is not within the %d bytes of the source.", size)
	}
	return span{first, last - first + 1, true}, nil
}
