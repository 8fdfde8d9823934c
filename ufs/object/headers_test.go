package object

import (
	"strings"
	"testing"

	"goosefs/test/standin"
	"goosefs/ufs"
)

func TestTokenGivesWayToTheMetadataOfAClient(t *testing.T) {
	t.Parallel()
	u := mountStandIn(t, standin.New(standin.Store("amazon")), "amazon")
	const name = metaPrefix + "n"
	for length := 1900; len(name)+length <= u.opt.MostMetadata; length++ {
		p, size := u.withHeaders(u.put(strings.Repeat("t", 26)), ufs.Headers{Fields: map[string]string{name: strings.Repeat("v", length)}}), 0
		for key, value := range p.Metadata {
			size += len(metaPrefix + key + value)
		}
		if size > u.opt.MostMetadata || len(p.Metadata["N"]) != length || length == 1900 && p.Metadata[tokenKey] == "" {
			t.Fatalf("with a value of %d bytes the metadata has %d, and the token %q", length, size, p.Metadata[tokenKey])
		}
	}
}
