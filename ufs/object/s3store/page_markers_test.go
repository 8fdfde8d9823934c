package s3store

import "testing"

func TestAmbiguousMarkers(t *testing.T) {
	for _, c := range []struct {
		marker, want string
		listed       []string
	}{
		{"a+b", "a+b", []string{"a b", "a+b"}},
		{"a%3A", "a:", []string{"a%3A", "a:"}},
		{"a%3A2", "a%3A2", []string{"a%3A1"}},
		{"dG9rZW4%3D", "dG9rZW4=", []string{"a"}},
		{"a%3A", "a:", nil},
	} {
		if got := decodeMarker(c.marker, true, c.listed); got != c.want {
			t.Errorf("%q after %q is %q, want %q", c.marker, c.listed, got, c.want)
		}
	}
}
