package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
)

// readTries is how often an object is looked up that is replaced before its first byte is read.
const readTries = 8

// stat finds an object, if the user may read it.
func (q *request) stat(o object, fresh bool) (client.Info, error) {
	info, err := q.fs.Stat(q.ctx, o.path(), client.StatOptions{Sync: fresh})
	if errno := errnoOf(err); !fresh && (errno == syscall.ENOENT || errno == syscall.ENOTDIR) { // another program may have written it
		looking, cancel := context.WithTimeout(q.ctx, q.proxy.options.lookFor)
		defer cancel()
		if found, failed := q.fs.Stat(looking, o.path(), client.StatOptions{Sync: true}); failed == nil || errnoOf(failed) == syscall.EACCES {
			info, err = found, failed
		}
	}
	if errno := errnoOf(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR || err == nil && (info.Dir != o.directory() || !info.Completed || info.Symlink != "") {
		if _, err := q.statBucket(o.bucket); err != nil {
			return info, err
		}
		return info, s3api.NoSuchKey.Errorf("There is no key %s in %s.", o.key, o.bucket)
	}
	if info.Dir {
		info.Length = 0
	}
	return info, err
}

// getObject is also HeadObject.
func (q *request) getObject() error {
	for try := 1; ; try++ {
		info, err := q.stat(q.object, try > 1)
		if err != nil {
			return err
		}
		err = q.sendObject(info, try == 1)
		if errno := errnoOf(err); q.answering || try == readTries || errno != syscall.ESTALE && errno != syscall.ENOENT {
			return err
		}
	}
}

func (q *request) sendObject(info client.Info, first bool) error {
	d, err := q.describeForRead(info, first)
	if err != nil {
		return err
	}
	unchanged, err := checkConditions(q.r.Header, "", d.GetEtag(), info.Modified)
	if err != nil {
		return err
	}
	if unchanged {
		q.setVersion(info, d)
		q.begin(http.StatusNotModified)
		return nil
	}
	s, err := q.spanOf(info, d)
	if err != nil {
		return err
	}
	begin := func() {
		if !q.answering {
			q.beginObject(info, d, s)
		}
	}
	if q.r.Method == http.MethodHead || s.length == 0 {
		begin()
		return nil
	}
	file := q.fs.OpenInfo(info)
	defer file.Close()
	return q.sendBytes(file, s, begin)
}

// spanOf is the bytes that the request asks for.
func (q *request) spanOf(info client.Info, d *clusterpb.ObjectDescription) (span, error) {
	header := q.r.Header.Get("Range")
	switch part, err := q.number("partNumber", 1, maxPartNumber, 0); {
	case err != nil:
		return span{}, err
	case part != 0 && header != "":
		return span{}, s3api.InvalidRequest.Errorf("A request cannot have both Range and partNumber.")
	case part != 0:
		return partOf(d, part, info.Length)
	}
	if only := q.r.Header.Get("If-Range"); only != "" && unquoted(only) != d.GetEtag() && only != info.Modified.UTC().Format(http.TimeFormat) {
		header = ""
	}
	s, err := parseRange(header, info.Length)
	if err != nil {
		q.w.Header().Set("Content-Range", fmt.Sprint("bytes */", info.Length))
	}
	return s, err
}

func (q *request) setVersion(info client.Info, d *clusterpb.ObjectDescription) {
	setETag(q.w.Header(), d)
	q.w.Header().Set("Last-Modified", info.Modified.UTC().Format(http.TimeFormat))
}

func (q *request) beginObject(info client.Info, d *clusterpb.ObjectDescription, s span) {
	h, status := q.w.Header(), http.StatusOK
	h.Set("Content-Type", "application/octet-stream")
	for _, name := range keptHeaders() {
		if value := q.query.Get("response-" + name); value != "" {
			h.Set(name, value)
		} else if value, kept := d.GetHeaders()[name]; kept {
			h.Set(name, string(value))
		}
	}
	for name, value := range d.GetHeaders() {
		if strings.HasPrefix(name, metadataPrefix) {
			h[name] = []string{string(value)} // clients show the name as it comes
		}
	}
	if n := len(d.GetTags()); n > 0 {
		h.Set("X-Amz-Tagging-Count", strconv.Itoa(n))
	}
	q.setVersion(info, d)
	h.Set("Accept-Ranges", "bytes")
	h.Set("Content-Length", strconv.FormatInt(s.length, 10))
	if s.length == info.Length && strings.EqualFold(q.r.Header.Get("X-Amz-Checksum-Mode"), "ENABLED") {
		setChecksum(h, d)
	}
	if q.query.Has("partNumber") && len(d.GetPartRuns()) > 0 {
		h.Set("X-Amz-Mp-Parts-Count", fmt.Sprint(d.GetParts()))
	}
	if s.partial {
		status = http.StatusPartialContent
		h.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", s.offset, s.offset+s.length-1, info.Length))
	}
	q.begin(status)
}

// sendBytes sends a span of a file. It calls begin before each piece, so a failure before the first one can still be told.
func (q *request) sendBytes(file *client.File, s span, begin func()) error {
	file.WillRead(s.offset, s.length)
	for s.length > 0 {
		b := client.Borrowed{Length: s.length}
		if q.conn.sendsFiles() {
			b = file.Borrow(q.ctx, s.offset, s.length)
		}
		var err error
		if b.File != nil {
			begin()
			err = q.sendBorrowed(file, s.offset, b)
		} else {
			err = q.sendRead(file, s.offset, b.Length, begin)
		}
		if err != nil {
			return err
		}
		s.offset, s.length = s.offset+b.Length, s.length-b.Length
	}
	return nil
}

// sendBorrowed sends b, which is at an offset of the file. What the disk does not give is read from the worker.
func (q *request) sendBorrowed(file *client.File, offset int64, b client.Borrowed) error {
	defer b.File.Close()
	q.w.(http.Flusher).Flush() // or package http reads the first bytes itself
	n, err := q.w.(io.ReaderFrom).ReadFrom(readerOf(b))
	q.fs.CountLocalRead(n)
	q.proxy.counts.sent.Add(n)
	q.proxy.counts.direct.Add(n)
	if errors.Is(err, syscall.EIO) {
		return q.sendRead(file, offset+n, b.Length-n, func() {})
	}
	return errSending(err)
}

func (q *request) sendRead(file *client.File, offset, length int64, begin func()) error {
	buffer, done := q.buffer()
	defer done()
	for end := offset + length; offset < end; {
		piece := buffer[:min(int64(len(buffer)), end-offset)]
		if _, err := file.ReadAt(q.ctx, piece, offset); err != nil {
			return err
		}
		begin()
		n, err := q.conn.coalesce(q.w, piece)
		if q.proxy.counts.sent.Add(int64(n)); err != nil {
			return errSending(err)
		}
		offset += int64(n)
	}
	return nil
}

// errSending keeps a client that has left from counting as a fault of the proxy.
func errSending(err error) error {
	if err == nil {
		return nil
	}
	return s3api.RequestTimeout.Errorf("The client did not take the object: %v.", err)
}

func unquoted(etag string) string { return strings.Trim(strings.TrimSpace(etag), `"`) }

// hasETag says whether a list in a header has an ETag, or is "*".
func hasETag(list, etag string) bool {
	for one := range strings.SplitSeq(list, ",") {
		if one = strings.TrimSpace(one); one == "*" || unquoted(strings.TrimPrefix(one, "W/")) == etag {
			return true
		}
	}
	return false
}

// writeCondition is the one ETag, or "*", in a header of a write; empty if there is no such header.
func writeCondition(h http.Header, name string) (string, error) {
	values := h.Values(name)
	if len(values) == 0 {
		return "", nil
	}
	etag := unquoted(values[0])
	if len(values) > 1 || etag == "" || strings.ContainsFunc(etag, func(r rune) bool { return r == ',' || r > '~' }) {
		return "", s3api.InvalidArgument.Errorf("%s of a write must be one ETag, or *.", name)
	}
	return etag, nil
}

// checkConditions decides by RFC 9110 on the conditions of a read, whose headers begin with a prefix.
func checkConditions(h http.Header, prefix, etag string, modified time.Time) (unchanged bool, err error) {
	changedSince := func(name string) (changed, asked bool) {
		text := h.Get(prefix + name)
		if text == "" {
			return false, false
		}
		t, err := http.ParseTime(text)
		return modified.Truncate(time.Second).After(t), err == nil
	}
	changed, asked := changedSince("If-Unmodified-Since")
	if list := h.Get(prefix + "If-Match"); list != "" && !hasETag(list, etag) || list == "" && asked && changed {
		return false, errPrecondition()
	}
	if list := h.Get(prefix + "If-None-Match"); list != "" {
		return hasETag(list, etag), nil
	}
	changed, asked = changedSince("If-Modified-Since")
	return asked && !changed, nil
}

func errPrecondition() error {
	return s3api.PreconditionFailed.Errorf("At least one of the preconditions does not hold.")
}

// span is bytes of an object.
type span struct {
	offset, length int64
	partial        bool // it was asked for as a range
}

// parseRange reads one range of an object with a size. As in S3, a header that is none, or has several, stands for the whole object.
func parseRange(header string, size int64) (span, error) {
	text, isBytes := strings.CutPrefix(header, "bytes=")
	from, to, dashed := strings.Cut(text, "-")
	first, badFirst := strconv.ParseUint(from, 10, 63)
	last, badLast := strconv.ParseUint(to, 10, 63)
	s := span{offset: int64(first), partial: true}
	switch {
	case !isBytes || !dashed:
		return span{length: size}, nil
	case from == "" && badLast == nil:
		s.length = min(int64(last), size)
		s.offset = size - s.length
	case badFirst == nil && to == "":
		s.length = size - s.offset
	case badFirst == nil && badLast == nil && first <= last:
		s.length = min(int64(last), size-1) - s.offset + 1
	default:
		return span{length: size}, nil
	}
	if s.length <= 0 {
		return span{}, s3api.InvalidRange.Errorf("The range is not within the %d bytes of the object.", size)
	}
	return s, nil
}

// partOf finds a part of an object. One that does not know its parts has one.
func partOf(d *clusterpb.ObjectDescription, number int32, size int64) (span, error) {
	runs, offset := d.GetPartRuns(), int64(0)
	if len(runs) == 0 {
		runs = []*clusterpb.PartRun{{Count: 1, Length: size}}
	}
	for _, run := range runs {
		if number <= run.GetCount() {
			if offset += int64(number-1) * run.GetLength(); offset < 0 || run.GetLength() < 0 || run.GetLength() > size-offset {
				break
			}
			return span{offset, run.GetLength(), run.GetLength() > 0}, nil
		}
		number, offset = number-run.GetCount(), offset+int64(run.GetCount())*run.GetLength()
	}
	return span{}, s3api.InvalidPart.Errorf("The object has no such part.")
}
