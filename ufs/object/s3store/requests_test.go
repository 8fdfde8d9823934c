package s3store

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestGenerations(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/?versions&versionId=7&key-marker=k&version-id-marker=6", nil)
	r.Header.Set("X-Amz-Copy-Source", "b/k?versionId=8")
	versionNames{generations: true}.translateRequest(r)
	if h := r.Header; r.URL.RawQuery != "generation=7&generation-marker=6&marker=k&versions=true" ||
		h.Get("X-Amz-Copy-Source") != "b/k" || h.Get("X-Amz-Copy-Source-Generation") != "8" {
		t.Errorf("Google gets %s with %v", r.URL, h)
	}
}

func TestPagesOfVersions(t *testing.T) {
	const entry = `<Key>a%20b</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified><ETag>"e"</ETag><Size>3</Size><New><Size>large</Size></New>`
	for page, ended := range map[string]string{
		`<ListVersionsResult><Tenant>lab</Tenant><New><Key>no entry</Key><Size>large</Size></New><EncodingType>url</EncodingType><IsTruncated>true</IsTruncated>
			<NextKeyMarker>a%20b</NextKeyMarker><NextVersionIdMarker>7</NextVersionIdMarker><Version>` + entry + `<VersionId>7</VersionId></Version></ListVersionsResult>`: "0001-01-01",
		`<ListBucketResult><NextMarker>a%20b</NextMarker><NextGenerationMarker>7</NextGenerationMarker><IsTruncated>true</IsTruncated><Version>` + entry +
			`<Generation>7</Generation><DeletedTime>2026-01-02T00:00:00.000Z</DeletedTime></Version><EncodingType>url</EncodingType></ListBucketResult>`: "2026-01-02",
	} {
		got, more, next, err := parseVersions([]byte(page), nil)
		if err != nil || !more || next != (position{"a b", "7"}) || len(got) != 1 {
			t.Fatalf("%+v, next %v: %v", got, next, err)
		}
		if o := got[0]; o.Key != "a b" || o.VersionID != "7" || o.ETag != "e" || o.Size != 3 || o.Ended.Format(time.DateOnly) != ended {
			t.Errorf("%+v", o)
		}
	}
	for _, page := range []string{"<html/>", "<Error/>", "<ListVersionsResult><Version><LastModified>then</LastModified></Version></ListVersionsResult>", "<ListVersionsResult><Version>"} {
		if _, _, _, err := parseVersions([]byte(page), nil); err == nil {
			t.Errorf("%s is taken for a listing", page)
		}
	}
}

func TestLifecycleRules(t *testing.T) {
	const noncurrent = "<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration>"
	for rule, want := range map[string]string{
		"<Status>Enabled</Status><Filter><And><Prefix>d/</Prefix><Tag/></And></Filter><New/>" + noncurrent: "[{d/ 7}]",
		"<Status>Enabled</Status><Prefix>d/</Prefix>" + noncurrent:                                         "[{d/ 7}]",
		"<Status>Disabled</Status>" + noncurrent:                                                           "[]",
		"<Status>Enabled</Status><Expiration><Days>1</Days></Expiration>":                                  "[]",
		"<Action><Delete/></Action><Condition><DaysSinceNoncurrentTime>3</DaysSinceNoncurrentTime><MatchesPrefix><Prefix>d/</Prefix></MatchesPrefix></Condition>": "[{d/ 3}]",
		"<Action><Delete/></Action><Condition><NumberOfNewerVersions>2</NumberOfNewerVersions></Condition>":                                                       "[{ 0}]",
		"<Action><Delete/></Action><Condition><Age>9</Age><IsLive>true</IsLive></Condition>":                                                                      "[]",
	} {
		if got := fmt.Sprint(parseExpiries([]byte("<LifecycleConfiguration><Rule>" + rule + "</Rule></LifecycleConfiguration>"))); got != want {
			t.Errorf("%s: %s, want %s", rule, got, want)
		}
	}
}
