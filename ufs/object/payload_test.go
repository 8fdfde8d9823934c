package object

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/crc"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// countedText counts the bytes that are read of it.
type countedText struct {
	*strings.Reader
	read int
}

func (c *countedText) ReadAt(p []byte, off int64) (int, error) {
	n, err := c.Reader.ReadAt(p, off)
	c.read += n
	return n, err
}

// A body is read before its request only for a checksum that is not known.
func TestPayloadHasItsChecksums(t *testing.T) {
	const text, md5, crc32c = "123456789", "JfnnlDI7RTiF9RgfG2JNCw==", "4waSgw=="
	for _, test := range []struct {
		known *uint32
		want  checksums
		sums  store.Payload
		reads int
	}{
		{new(crc.Update(0, []byte(text))), checksums{crc: true}, store.Payload{CRC32C: crc32c}, 0},
		{nil, checksums{crc: true}, store.Payload{CRC32C: crc32c}, 1},
		{new(crc.Update(0, []byte(text))), checksums{md5: true}, store.Payload{MD5: md5}, 1},
	} {
		data, started := &countedText{Reader: strings.NewReader(text)}, 0
		p, err := new(uploader).payloadOf(uploads.Body{Data: data, Size: int64(len(text)), CRC32C: test.known, Started: func() { started++ }}, test.want)
		if err != nil || p.MD5 != test.sums.MD5 || p.CRC32C != test.sums.CRC32C || data.read != test.reads*len(text) || started != 0 {
			t.Errorf("%+v: %+v after %d bytes; %v", test.want, p, data.read, err)
		}
		for range 2 {
			_, _ = p.Data.ReadAt(make([]byte, 1), 0)
		}
		if started != 1 {
			t.Errorf("the request has started %d times", started)
		}
	}
}

// Single requests drop MD5 once the store has confirmed a CRC32C, and never go without a checksum that it checks.
func TestChecksumsOfSingleRequests(t *testing.T) {
	const header = "X-Amz-Checksum-Crc32c"
	for name, test := range map[string]struct {
		profile  string
		confirms bool
		status   int // of a request with a CRC32C
		want     []string
	}{
		"confirms":            {"generic", true, http.StatusOK, []string{"md5 crc", "crc"}},
		"ignores":             {"generic", false, http.StatusOK, []string{"md5 crc", "md5"}},
		"refuses":             {"generic", false, http.StatusBadRequest, []string{"md5 crc", "md5", "md5"}},
		"is known to lack it": {"cos", false, http.StatusBadRequest, []string{"md5", "md5"}},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) {
				_, _ = io.Copy(io.Discard, r.Body)
				answer := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Etag": {`"e"`}}, Body: http.NoBody, Request: r}
				var sums []string
				if r.Header.Get("Content-Md5") != "" {
					sums = append(sums, "md5")
				}
				if sum := r.Header.Get(header); sum != "" {
					if sums, answer.StatusCode = append(sums, "crc"), test.status; test.confirms {
						answer.Header.Set(header, sum)
					}
				}
				got = append(got, strings.Join(sums, " "))
				return answer, nil
			}), test.profile)
			for range 2 {
				_, err := u.putBody(t.Context(), putRequest{Name: "f"}, uploads.Body{Data: strings.NewReader("text"), Size: 4})
				noError(t, err)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("the requests had %q, want %q", got, test.want)
			}
		})
	}
}
