package fetch

import (
	"net/url"
	"testing"

	"goosefs/ufs/link"
)

func TestOnlyTheEndpointIsConfigured(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		endpoint, to string
		want         bool
	}{
		{"https://Mirror.example/d/", "mirror.example:443", true},
		{"http://mirror.example/d/", "mirror.example:80", true},
		{"http://[::1]:8080/", "[::1]:8080", true},
		{"https://mirror.example/d/", "mirror.example:80", false},
		{"http://mirror.example:8080/", "mirror.example:80", false},
		{"https://mirror.example/d/", "other.example:443", false},
	} {
		endpoint, err := url.Parse(test.endpoint)
		if err != nil {
			t.Fatal(err)
		}
		if got := ruleFor(link.AddressRule{}, endpoint, test.to).Configured; got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
