package s3

import "testing"

func TestProfileFollowsTheEndpoint(t *testing.T) {
	alone(t)
	type abilities struct {
		conditional, forbids, singleRemovals bool
		longestKey                           int
	}
	for at, want := range map[string]abilities{
		"":                              {true, false, false, 1024},
		"https://minio.example":         {true, false, false, 1024},
		"cos.ap-guangzhou.myqcloud.com": {false, true, false, 850},
		"oss-cn-hangzhou.aliyuncs.com":  {false, false, false, 1023},
		"storage.googleapis.com":        {false, false, true, 1024},
	} {
		opt, err := configure("s3://data", map[string]string{endpoint: at, accessKey: "a", secretKey: "b"}, nil)
		if got := (abilities{opt.Conditional, opt.Forbids, opt.SingleRemovals, opt.LongestKey}); err != nil || got != want {
			t.Errorf("%q: %+v, %v; want %+v", at, got, err, want)
		}
	}
}

func TestDualStackIsAskedFor(t *testing.T) {
	alone(t)
	for _, test := range []struct {
		variable, endpoint string
		want               bool
	}{{"false", "", false}, {"true", "", true}, {"true", "s3.eu-west-1.amazonaws.com", false}} {
		t.Setenv("AWS_USE_DUALSTACK_ENDPOINT", test.variable)
		opt, err := configure("s3://data", map[string]string{endpoint: test.endpoint, accessKey: "a", secretKey: "b"}, nil)
		if err != nil || opt.DualStack != test.want {
			t.Errorf("%+v: %v, %v", test, opt.DualStack, err)
		}
	}
}
