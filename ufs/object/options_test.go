package object

import "testing"

func TestProfileAt(t *testing.T) {
	t.Parallel()
	for endpoint, want := range map[string]string{
		"s3.amazonaws.com":                      "amazon",
		"s3.cn-north-1.amazonaws.com.cn:443":    "amazon",
		"COS.ap-guangzhou.myqcloud.com.":        "cos",
		"oss-cn-hangzhou-internal.aliyuncs.com": "oss",
		"storage.googleapis.com":                "google",
		"account.eu.r2.cloudflarestorage.com":   "r2",
		"127.0.0.1:9000":                        "generic",
		"notmyqcloud.com":                       "generic",
		"myqcloud.com.example.org":              "generic",
	} {
		if got := ProfileAt(endpoint).Name; got != want {
			t.Errorf("%s: profile %s, want %s", endpoint, got, want)
		}
	}
}
