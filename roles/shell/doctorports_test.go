package shell

import (
	"testing"

	"goosefs/test/rolestest"
)

// Doctor's own host reaches both workers, so only a process can find this.
func TestDoctorNamesPortThatIsClosedToAnotherHost(t *testing.T) {
	r := newRealStage(t, rolestest.Options{Workers: 2})
	workers, err := r.fs.Workers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	from, to := workers[0], workers[1]
	r.says(0, "fsadmin doctor workers")
	r.c.Net.Cut(from.Host, to.Host)
	r.says(1, "fsadmin doctor workers", "The RPC port of the worker at "+addressOf(to), "is closed to "+from.Host, "firewall of "+to.Host)
	r.c.Net.Heal(from.Host, to.Host)
	r.says(0, "fsadmin doctor workers")
}
