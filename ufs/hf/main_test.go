package hf

import (
	"os"
	"testing"

	"go.uber.org/goleak"
)

// No test sees the token or the hub of whoever runs it, and none leaves a goroutine behind.
func TestMain(m *testing.M) {
	for _, name := range []string{"HF_TOKEN", "HUGGING_FACE_HUB_TOKEN", "HF_HUB_DISABLE_IMPLICIT_TOKEN"} {
		os.Unsetenv(name)
	}
	os.Setenv("HF_TOKEN_PATH", os.DevNull)
	os.Setenv("HF_ENDPOINT", "http://127.0.0.1:0")
	goleak.VerifyTestMain(m)
}
