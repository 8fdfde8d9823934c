package host

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestDirectoryService has getent and id know a user and groups that are in no file of this host.
func TestDirectoryService(t *testing.T) {
	dir := t.TempDir()
	program := func(name, script string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	program("getent", `case "$1 $2" in
"passwd anna.ldap"|"passwd 400123") echo 'anna.ldap:*:400123:400500:Anna:/home/anna:/bin/bash';;
"group domain users"|"group 400500") echo 'domain users:*:400500:';;
"group 400600") echo 'data:*:400600:anna.ldap';;
*) exit 2;;
esac`)
	program("id", `[ "$2" = anna.ldap ] || exit 1
case "$1" in -g) echo 400500;; -G) echo 400500 400600 400700;; esac`)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))

	tests := []struct {
		name string
		ask  func(string) (string, error)
		key  string
		want string // "": unknown
	}{
		{"user's name", UserName, "400123", "anna.ldap"},
		{"user's number", UserID, "anna.ldap", "400123"},
		{"group's name", GroupName, "400500", "domain users"},
		{"group's number", GroupID, "domain users", "400500"},
		{"a number for a name", UserID, "400123", ""},
		{"nobody", UserID, "nobody.here", ""},
		{"an option for a name", UserID, "--service=files", ""},
		{"root, of the files", UserName, "0", "root"},
	}
	for _, test := range tests {
		if got, err := test.ask(test.key); got != test.want || (err == nil) != (test.want != "") {
			t.Errorf("%s: %s is %q (%v), want %q", test.name, test.key, got, err, test.want)
		}
	}
	if groups, err := GroupsOf("anna.ldap"); err != nil || !slices.Equal(groups, []string{"domain users", "data"}) {
		t.Errorf("anna.ldap is in %q (%v)", groups, err)
	}
	if groups, err := GroupsOf("nobody.here"); err == nil {
		t.Errorf("an unknown user is in %q", groups)
	}
}
