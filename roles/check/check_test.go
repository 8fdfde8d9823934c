package check

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// examine checks a stand-in through the client of a profile, in simulated time. It returns the findings that are not fine, each as a line.
func examine(t *testing.T, ctx context.Context, b *standin.Bucket, profile string) (lines string) {
	open := func(dir string) (ufs.UFS, error) {
		opt := object.ProfileNamed(profile).Apply(object.Options{URI: "s3://bucket", Bucket: "bucket", Prefix: dir, Endpoint: "127.0.0.1:1", Region: "r", Plain: true, Transport: b})
		opt.CRC32C = false // the stand-in lacks it
		return object.New(opt)
	}
	u, err := open("")
	if err != nil {
		t.Fatal(err)
	}
	e := newExamination(u, open)
	for _, f := range e.run(ctx, e.checks()) {
		if f.Status != ufs.CheckPassed {
			lines += strings.Join([]string{f.Name, string(f.Status), f.Detail, f.Remedy}, ": ") + "\n"
		}
	}
	return lines
}

func wantOnly(t *testing.T, b *standin.Bucket, key string) {
	t.Helper()
	if keys := b.Keys(); len(keys) != 1 || keys[0] != key || b.Uploads() > 0 {
		t.Errorf("the bucket has %q and %d uploads", keys, b.Uploads())
	}
}

// Each rule of each stand-in shows as its finding, and no store without the rule has that finding.
func TestCheckFindsEachDefect(t *testing.T) {
	for _, rules := range standin.Stores() {
		t.Run(rules.Name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := standin.New(rules)
				b.Put("theirs", []byte("text"))
				found := examine(t, t.Context(), b, rules.Name)
				for finding, want := range map[string]bool{
					"FAILED":                     false,
					"conditionalPut: warning":    !rules.Conditions,
					"conditionalCopy: warning":   !rules.Conditions,
					"conditionalUpload: warning": !rules.Conditions,
					"conditionalDelete: warning": !rules.DeleteByETag,
					"only without versioning":    rules.Forbid,
					"overtakenUpload: warning":   rules.Overtaken,
					"listAfterWrite: warning":    rules.ListingLag > 0,
					"writeRate: warning":         rules.WriteInterval > 0,
					"unequalParts: warning":      rules.EqualParts,
					"it does not copy ranges":    rules.NoPartCopies,
					"no condition for the copy":  rules.PlainPartCopies,
					"batchDelete: warning":       rules.NoBatchDelete,
					"longKeys: warning":          rules.LongestKey < 1024,
				} {
					if strings.Contains(found, finding) != want {
						t.Errorf("%q is not %t of:\n%s", finding, want, found)
					}
				}
				wantOnly(t, b, "theirs")
			})
		})
	}
}

func TestCheckNamesTheFix(t *testing.T) {
	amazon := standin.Store("amazon")
	for _, c := range []struct {
		rules  standin.Rules
		denied standin.Op
		want   string
		keys   int // that stay
	}{
		{standin.Rules{NoListV2: true}, "", "list.objects.v1=true", 0},
		{standin.Rules{NoBatchDelete: true, LongestKey: 700}, "", "batchDelete: FAILED|at most 700 bytes", 0},
		{standin.Rules{ListingLag: 1e9}, "", "a new directory is not found", 0},
		{amazon, standin.List, "list: FAILED|grant s3:ListBucket", 0},
		{amazon, standin.Put, "write: warning: the source is read-only: PutObject was refused: grant s3:PutObject", 0},
		{amazon, standin.Delete, "grant s3:DeleteObject|cleanup: FAILED", 2},
		{amazon, standin.Get, "readFile: FAILED|grant s3:GetObject", 0},
		{amazon, standin.Abort, "grant s3:AbortMultipartUpload|cleanup: warning", 0},
	} {
		t.Run(c.want, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := standin.New(c.rules)
				b.Put("d/theirs", []byte("text"))
				b.Refuse = func(r standin.Request) *standin.Refusal {
					if r.Op == c.denied {
						return &standin.Refusal{Status: http.StatusForbidden, Code: "AccessDenied"}
					}
					return nil
				}
				found := examine(t, t.Context(), b, "amazon")
				for want := range strings.SplitSeq(c.want, "|") {
					if !strings.Contains(found, want) || len(b.Keys()) != 1+c.keys || c.denied == standin.Abort && strings.Contains(found, "FAILED") {
						t.Errorf("the bucket has %q, and the findings are:\n%s", b.Keys(), found)
					}
				}
			})
		})
	}
}

func TestInterruptedCheckCleansUp(t *testing.T) {
	for _, after := range []int{2, 40, 400} {
		synctest.Test(t, func(t *testing.T) {
			b, requests := standin.New(standin.Store("amazon")), 0
			b.Put("theirs", []byte("text"))
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			b.Refuse = func(r standin.Request) *standin.Refusal {
				if requests++; requests == after {
					interrupt()
				}
				if r.Method != http.MethodGet && r.Method != http.MethodHead && !strings.HasPrefix(r.Key, ufs.CheckDirPrefix) {
					t.Errorf("%s %s", r.Op, r.Key)
				}
				return nil
			}
			if found := examine(t, ctx, b, "amazon"); !strings.Contains(found, "interrupted") || strings.Contains(found, "FAILED") {
				t.Errorf("after %d requests:\n%s", after, found)
			}
			wantOnly(t, b, "theirs")
		})
	}
}

func TestReportHasNoSecrets(t *testing.T) {
	s := source{options: map[string]string{"fs.s3a.secret.key": "CANARY-1", "fs.s3a.endpoint": "the-endpoint"}}
	findings := []ufs.Finding{{Status: ufs.CheckFailed, Detail: "the-endpoint refuses CANARY-1 and ?sv=1&sig=CANARY-2"}}
	var out strings.Builder
	if err := newReport("https://ann:CANARY-3@host/d?key=CANARY-4", "web", findings, s.secrets()).writeJSON(&out); err != nil ||
		strings.Contains(out.String(), "CANARY") || !strings.Contains(out.String(), "the-endpoint") {
		t.Errorf("%s: %v", &out, err)
	}
}
