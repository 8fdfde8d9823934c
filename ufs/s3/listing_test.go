package s3

import (
	"fmt"
	"testing"

	"goosefs/test/s3test"
	"goosefs/ufs"
)

// A directory of 10,000 objects is listed by ten requests, and a tree of as many directories by as many. None asks for an object.
func TestListingCostsOneRequestPerThousand(t *testing.T) {
	t.Parallel()
	flat := s3test.Generated{Count: 10_000, Key: func(i int) string { return fmt.Sprintf("dir/%05d.parquet", i) }}
	tree := s3test.Generated{Count: 10_000, Key: func(i int) string { return fmt.Sprintf("dir/%05d/x", i) }}
	server := s3test.List(t, flat)
	u, err := New("s3://bucket", map[string]string{endpoint: server.URL, accessKey: "a", secretKey: "b"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	count := func() (n int) {
		for _, err := range u.List(t.Context(), "dir") {
			if err != nil {
				t.Fatal(err)
			}
			n++
		}
		return n
	}
	if n, lists, heads := count(), server.Asked("LIST"), server.Asked("HEAD"); n != 10_000 || lists != 10 || heads != 0 {
		t.Errorf("%d entries by %d LIST and %d HEAD", n, lists, heads)
	}
	server.Set(tree)
	if n, lists := count(), server.Asked("LIST"); n != 10_000 || lists != 10 {
		t.Errorf("%d directories by %d LIST", n, lists)
	}
	n := 0
	for _, err := range ufs.Flat(u).ListAll(t.Context(), "dir") {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}
	if lists := server.Asked("LIST"); n != 20_000 || lists != 10 {
		t.Errorf("%d entries of a tree by %d LIST", n, lists)
	}
}

// A store whose listings do not go on is an error, not an endless listing.
func TestListingThatDoesNotGoOn(t *testing.T) {
	t.Parallel()
	server := s3test.List(t, s3test.Sorted{{Key: "a"}})
	server.Stuck = true
	u, err := New("s3://bucket", map[string]string{endpoint: server.URL, accessKey: "a", secretKey: "b"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	for _, err = range u.List(t.Context(), "") {
		if err != nil {
			break
		}
	}
	if err == nil || server.Asked("LIST") != 2 {
		t.Errorf("it ended with %v", err)
	}
}
