package proxy

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/rights"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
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
		return object{}, s3api.InvalidArgument.Errorf("x-amz-copy-source must be BUCKET/KEY, escaped as in a URL.")
	}
	return parseObject(path)
}

// checkSource checks the conditions of a copy.
func (q *request) checkSource(info client.Info) error {
	unchanged, err := checkConditions(q.r.Header, "X-Amz-Copy-Source-", info.Object().GetEtag(), info.Modified)
	if unchanged {
		return errPrecondition()
	}
	return err
}

// replaces reads a header that says whether a copy gets something from the request, or from its source.
func replaces(h http.Header, name string) (bool, error) {
	directive := h.Get(name)
	if directive != "" && directive != "COPY" && directive != "REPLACE" {
		return false, s3api.InvalidArgument.Errorf("%s must be COPY or REPLACE.", name)
	}
	return directive == "REPLACE", nil
}

// descriptionOfCopy is what a copy gets from its source and from the request. itself says that it replaces its source.
func descriptionOfCopy(h http.Header, source *clusterpb.ObjectDescription, itself bool) (*clusterpb.ObjectDescription, error) {
	newHeaders, err := replaces(h, "x-amz-metadata-directive")
	if err != nil {
		return nil, err
	}
	newTags, err := replaces(h, "x-amz-tagging-directive")
	if err != nil {
		return nil, err
	}
	if itself && !newHeaders {
		return nil, s3api.InvalidRequest.Errorf("An object can be copied to itself only to replace its metadata.")
	}
	d, err := descriptionOf(h)
	if err != nil {
		return nil, err
	}
	if !newHeaders {
		d.Headers = source.GetHeaders()
	}
	if !newTags {
		d.Tags = source.GetTags()
	}
	return d, nil
}

// copyBytes answers with the result of use, which gets a span of an object as a body.
func (q *request) copyBytes(from object, info client.Info, s span, use func(*body) (copyResult, error)) error {
	file := q.about(from).fs.OpenChecked(info)
	defer file.Close()
	q.originals = []rights.File{info.Rights()}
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
	from, err := parseSource(q.r.Header.Get("X-Amz-Copy-Source"))
	if err != nil {
		return err
	}
	info, old, err := q.about(from).present(from)
	if err == nil {
		err = q.checkSource(info)
	}
	if err != nil {
		return err
	}
	d, err := descriptionOfCopy(q.r.Header, old, from == q.object)
	if err != nil {
		return err
	}
	algorithm, err := parseAlgorithm(q.r.Header.Get("X-Amz-Checksum-Algorithm"))
	if err != nil {
		return err
	}
	if inherited, known := s3api.ParseAlgorithm(old.GetChecksumAlgorithm()); known && algorithm == "" {
		algorithm = inherited
	}
	return q.copyBytes(from, info, span{length: info.Length}, func(b *body) (copyResult, error) {
		b.keep(algorithm)
		modified, err := q.put(b, d)
		return copied("CopyObjectResult", d, modified), err
	})
}

func (q *request) uploadPartCopy() error {
	from, err := parseSource(q.r.Header.Get("X-Amz-Copy-Source"))
	if err != nil {
		return err
	}
	info, err := q.about(from).stat(from, true)
	if err == nil {
		err = q.checkSource(info)
	}
	if err != nil {
		return err
	}
	s, err := parseCopyRange(q.r.Header.Get("X-Amz-Copy-Source-Range"), info.Length)
	if err != nil {
		return err
	}
	return q.copyBytes(from, info, s, func(b *body) (copyResult, error) {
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
		return span{}, s3api.InvalidArgument.Errorf("x-amz-copy-source-range must be bytes=FIRST-LAST.")
	}
	if last >= size {
		return span{}, s3api.InvalidRange.Errorf("The range is not within the %d bytes of the source.", size)
	}
	return span{first, last - first + 1, true}, nil
}

// publish gives an object its name. One that has copied bytes is no more open than any of their originals, see [rights.Copying].
func (q *request) publish(ctx context.Context, req *clusterpb.PutObjectRequest) (client.Info, error) {
	rule, widens := rights.Copying{Umask: q.fs.Umask() | 0o111}, false
	req.Mode = 0o666
	for _, original := range q.originals {
		req.Mode &= rights.Copying{}.First(original) | 0o600
		widens = widens || rule.MayWiden(original)
	}
	if req.Mode&0o044 == 0o044 && !widens { // everybody may read the bytes already
		return q.fs.PutObject(ctx, req)
	}
	old, err := q.fs.Stat(ctx, req.GetPath(), client.StatOptions{})
	if err == nil && !old.Dir && old.Symlink == "" {
		if err := q.narrow(ctx, req, old); err != nil {
			return client.Info{}, err
		}
		return q.fs.PutObject(ctx, req)
	} else if err != nil && !isAbsent(err) {
		return client.Info{}, err
	}
	info, err := q.fs.PutObject(ctx, req)
	if err != nil {
		return info, err
	}
	mode := uint32(0o777)
	for _, original := range q.originals {
		mode &= rule.Final(original, info.Rights())
	}
	if mode != info.Mode {
		err = q.fs.SetAttributes(ctx, req.GetPath(), client.Attributes{Mode: &mode})
	}
	return info, err
}

// narrow closes a file that a copy is about to replace, since the copy takes over its rights. Only its owner can do that: others are refused.
func (q *request) narrow(ctx context.Context, req *clusterpb.PutObjectRequest, old client.Info) error {
	mode := old.Mode
	for _, original := range q.originals {
		mode &= original.ModeFor(old.Rights()) | 0o7700
	}
	if (old.Mode&^mode)&0o044 == 0 {
		return nil
	}
	if req.GetIfMatch()+req.GetIfNoneMatch() != "" { // a copy that is refused changes nothing
		if err := q.fs.CheckObject(ctx, req); err != nil {
			return err
		}
	}
	return q.fs.SetAttributes(ctx, req.GetPath(), client.Attributes{Mode: &mode})
}
