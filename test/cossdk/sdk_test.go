// Package cossdk has Tencent's own client use the server that stands in for COS in tests.
package cossdk

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"goosefs/test/costest"

	"github.com/tencentyun/cos-go-sdk-v5"
)

func client(t *testing.T, s *costest.Server, secret string) *cos.Client {
	t.Helper()
	at, err := url.Parse("http://" + s.Bucket + "." + s.Suffix)
	if err != nil {
		t.Fatal(err)
	}
	loopback := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		return (&net.Dialer{}).DialContext(ctx, network, "127.0.0.1:"+port)
	}}
	t.Cleanup(loopback.CloseIdleConnections)
	return cos.NewClient(&cos.BaseURL{BucketURL: at}, &http.Client{Transport: &cos.AuthorizationTransport{SecretID: s.ID, SecretKey: secret, Transport: loopback}})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestObjects(t *testing.T) {
	s := costest.Start(t)
	c, ctx := client(t, s, s.Secret), t.Context()
	data := strings.Repeat("0123456789", 1000)
	_, err := c.Object.Put(ctx, "dir/a b.txt", strings.NewReader(data), nil) // the client compares the crc64 of the answer
	must(t, err)
	answer, err := c.Object.Get(ctx, "dir/a b.txt", &cos.ObjectGetOptions{Range: "bytes=5-14"})
	must(t, err)
	got, err := io.ReadAll(answer.Body)
	answer.Body.Close()
	if err != nil || string(got) != "5678901234" || answer.StatusCode != http.StatusPartialContent {
		t.Errorf("%q, %v, %d", got, err, answer.StatusCode)
	}
	_, _, err = c.Object.Copy(ctx, "dir/copy", s.Bucket+"."+s.Suffix+"/dir/a b.txt", nil)
	must(t, err)
	list, _, err := c.Bucket.Get(ctx, &cos.BucketGetOptions{Prefix: "dir/", Delimiter: "/", MaxKeys: 1})
	must(t, err)
	if !list.IsTruncated || len(list.Contents) != 1 || list.Contents[0].Key != "dir/a b.txt" {
		t.Errorf("%+v", list)
	}
	list, _, err = c.Bucket.Get(ctx, &cos.BucketGetOptions{Prefix: "dir/", Marker: list.NextMarker})
	must(t, err)
	if list.IsTruncated || len(list.Contents) != 1 || list.Contents[0].Size != int64(len(data)) {
		t.Errorf("%+v", list)
	}
	_, _, err = c.Object.DeleteMulti(ctx, &cos.ObjectDeleteMultiOptions{Objects: []cos.Object{{Key: "dir/copy"}, {Key: "dir/a b.txt"}}})
	must(t, err)
	if _, err = c.Object.Head(ctx, "dir/copy", nil); !cos.IsNotFoundError(err) {
		t.Errorf("after it was deleted: %v", err)
	}
}

func TestUpload(t *testing.T) {
	s := costest.Start(t)
	c, ctx := client(t, s, s.Secret), t.Context()
	begun, _, err := c.Object.InitiateMultipartUpload(ctx, "large", nil)
	must(t, err)
	options := &cos.CompleteMultipartUploadOptions{}
	whole := bytes.Repeat([]byte("part"), 700_000)
	for i, part := range [][]byte{whole[:2_000_000], whole[2_000_000:]} {
		answer, err := c.Object.UploadPart(ctx, "large", begun.UploadID, i+1, bytes.NewReader(part), nil)
		must(t, err)
		options.Parts = append(options.Parts, cos.Object{PartNumber: i + 1, ETag: answer.Header.Get("ETag")})
	}
	_, _, err = c.Object.CompleteMultipartUpload(ctx, "large", begun.UploadID, options)
	must(t, err)
	answer, err := c.Object.Get(ctx, "large", nil)
	must(t, err)
	defer answer.Body.Close()
	if got, err := io.ReadAll(answer.Body); err != nil || !bytes.Equal(got, whole) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func TestWrongSecret(t *testing.T) {
	s := costest.Start(t)
	_, err := client(t, s, "another").Object.Put(t.Context(), "f", strings.NewReader("x"), nil)
	if refused, ok := cos.IsCOSError(err); !ok || refused.Code != "SignatureDoesNotMatch" {
		t.Errorf("%v", err)
	}
}
