package conf

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestJournalAddressesFollowTheMasters(t *testing.T) {
	for properties, want := range map[string]string{
		"rpc.addresses=a:1,b:1 hostname=b":              "a:9202 b:9202",
		"rpc.addresses=a:1,b:1 embedded.journal.port=2": "a:2 b:2",
		"rpc.addresses=a:1,b:1 hostname=c":              "c:9202",
		"rpc.addresses=a:1,b:1 bind.host=0.0.0.0":       "localhost:9202",
		"rpc.addresses=a:1,a:2 hostname=a":              "a:9202",
		"rpc.addresses=a:1":                             "localhost:9202",
	} {
		in := Input{Env: func(string) string { return "" }, EtcDir: t.TempDir()}
		for _, p := range strings.Fields(properties) {
			in.Args = append(in.Args, "goosefs.master."+p)
		}
		c, _, err := Load(in)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(c.JournalAddresses(), " "); got != want {
			t.Errorf("%s: %s, want %s", properties, got, want)
		}
	}
}

func TestFolderDefaults(t *testing.T) {
	const former, present = "/opt/goosefs", "/var/lib/goosefs"
	for name, c := range map[string]struct {
		work  string
		role  Role
		token bool
		there string
		want  string
	}{
		"a new host":                     {},
		"only the former folder":         {there: former, want: former},
		"a former master":                {there: present + " " + former + "/journal", want: former + "/journal " + former + "/metastore"},
		"a master with --dir":            {work: present, there: present + " " + former + "/journal"},
		"a former worker, under systemd": {work: present, there: present + " " + former + "/worker", want: former + "/worker"},
		"a worker that has moved":        {work: present, there: present + "/worker " + former + "/worker"},
		"a former tls init":              {work: present, there: former + "/tls", want: former + "/tls"},
		"two tls inits":                  {there: present + " " + former + "/tls " + present + "/tls", want: present + "/tls"},
		"a master with its own folder":   {work: "/srv", role: RoleMaster, there: present + "/tls " + former + "/worker", want: present + "/tls"},
		"and its own certificate":        {work: "/srv", role: RoleMaster, there: present + "/tls /srv/tls"},
		"and a token":                    {work: "/srv", role: RoleMaster, token: true, there: present + "/tls"},
		"a command with its own folder":  {work: "/srv", role: RoleUser, there: present + "/tls"},
	} {
		got := folderDefaults(c.work, c.role, c.token, func(path string) bool { return slices.Contains(strings.Fields(c.there), path) })
		if !slices.Equal(slices.Sorted(maps.Values(got)), strings.Fields(c.want)) {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}

func TestTokenMeansTLS(t *testing.T) {
	for args, want := range map[string]string{
		"--token-file=/t": "REQUIRED", "--token-file=/t " + tlsModeProperty + "=OPTIONAL": "OPTIONAL", "--token-file=/t " + tlsModeProperty + "=off": "a token means TLS",
	} {
		c, _, err := Load(Input{Args: strings.Fields(args), Env: func(string) string { return "" }, EtcDir: t.TempDir()})
		if err == nil && c.String(tlsModeProperty) != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", args, err, want)
		}
	}
}

func TestDefaultOfCopies(t *testing.T) {
	for set, want := range map[string][2]int{"": {2, 1}, "=1": {1, 1}, "=2": {2, 2}, "=3": {3, 3}, ".min=2": {2, 2}} {
		in := Input{EtcDir: t.TempDir(), Env: func(string) string { return "" }}
		if set != "" {
			in.Args = []string{durableProperty + set}
		}
		c := load(t, in)
		if got := [2]int{c.Int(durableProperty), c.Int(durableProperty + ".min")}; got != want {
			t.Errorf("%q: %v, want %v", set, got, want)
		}
	}
}
