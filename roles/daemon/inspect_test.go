package daemon

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"goosefs/internal/conf"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestSetLogLevel(t *testing.T) {
	var text bytes.Buffer
	level := new(slog.LevelVar)
	log := WithLevel(slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: level})), level).With("part", "x").WithGroup("g")
	s := &service{conf: conf.Defaults, host: "localhost", log: log}
	set := func(level string) (*clusterpb.SetLogLevelReply, error) {
		return s.SetLogLevel(t.Context(), &clusterpb.SetLogLevelRequest{Level: level})
	}
	log.Debug("unseen")
	if r, err := set("DEBUG"); err != nil || r.GetWas() != "info" || r.GetLevel() != "debug" {
		t.Fatalf("%v, %v", r, err)
	}
	log.Debug("seen")
	if _, err := set("loud"); status.Code(err) != codes.InvalidArgument {
		t.Error(err)
	}
	if d, err := s.Describe(t.Context(), nil); err != nil || d.GetLogLevel() != "debug" {
		t.Errorf("%v, %v", d.GetLogLevel(), err)
	}
	if strings.Contains(text.String(), "unseen") || !strings.Contains(text.String(), "msg=seen part=x") {
		t.Errorf("logged %s", &text)
	}
	if _, err := (&service{log: slog.Default()}).SetLogLevel(t.Context(), &clusterpb.SetLogLevelRequest{Level: "info"}); status.Code(err) != codes.FailedPrecondition {
		t.Error(err)
	}
}

func TestDescribeMasksSecrets(t *testing.T) {
	c, _, err := conf.Load(conf.Input{EtcDir: t.TempDir(), Env: func(string) string { return "" }, Args: []string{"fs.cosn.userinfo.secretKey=hush"}})
	if err != nil {
		t.Fatal(err)
	}
	d, err := (&service{conf: func() *conf.Conf { return c }, host: "localhost"}).Describe(t.Context(), nil)
	if err != nil || len(d.GetProperties()) < 100 {
		t.Fatalf("%d properties, %v", len(d.GetProperties()), err)
	}
	if text := d.String(); strings.Contains(text, "hush") || !strings.Contains(text, "******") {
		t.Error("the secret is shown, or the property is not")
	}
}
