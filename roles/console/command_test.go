package console

import (
	"io"
	"testing"

	"goosefs/internal/conf"
	"goosefs/roles/daemon"
)

func TestConsoleCanBeTurnedOff(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	e := daemon.Env{Properties: []string{"goosefs.web.ui.enabled=false"}}
	cfg, err := e.Load(conf.RoleMaster, io.Discard)
	if err != nil || Of(nil, e.Build)(t.Context(), cfg, nil) != nil {
		t.Errorf("there is a console (%v)", err)
	}
}
