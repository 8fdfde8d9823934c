package roles

import (
	"io"
	"testing"

	"goosefs/internal/conf"
)

func TestConsoleURL(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	for want, properties := range map[string][]string{
		"http://localhost:9201/": nil,
		"http://m1:80/":          {"goosefs.master.hostname=m1", "goosefs.master.bind.host=0.0.0.0", "goosefs.master.web.port=80"},
		"http://10.0.0.5:9201/":  {"goosefs.master.hostname=m1", "goosefs.network.hosts=m1=10.0.0.5"},
		"http://[::1]:9201/":     {"goosefs.master.hostname=m1", "goosefs.master.web.bind.host=::1"},
	} {
		cfg, err := Env{Properties: properties}.load(conf.RoleMaster, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if got := consoleURL(cfg); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestConsoleCanBeTurnedOff(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	e := Env{Properties: []string{"goosefs.web.ui.enabled=false"}}
	cfg, err := e.load(conf.RoleMaster, io.Discard)
	if err != nil || e.console(t.Context(), nil, cfg, nil) != nil {
		t.Errorf("there is a console (%v)", err)
	}
}
