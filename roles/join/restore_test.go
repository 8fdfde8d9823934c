package join

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/metastore"
	"goosefs/roles/master/offline"
	"goosefs/roles/systemd/units"
)

func TestRestoreIsNotStored(t *testing.T) {
	for _, spelling := range []string{"-D", ""} {
		s := must(newTestSetup("--masters=self --dir=/none "+spelling+restoreProperty+"=/b.gz", nil))
		if _, stored := s.properties[restoreProperty]; stored || s.backup != "/b.gz" {
			t.Errorf("%q, with %v", s.backup, s.properties)
		}
	}
	_, err := (&localHost{}).newSetup(request{key: "k"}, site{}, nil)
	wantOutcome(t, "a key alone", err, "needs --restore")
}

func TestRestore(t *testing.T) {
	dir, token, key := t.TempDir(), newToken(), secrets.NewKey()
	file := func(name string, text []byte) string {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	lost := must(token.Found("m1", time.Now()))
	lost[pki.RevokedFile] = pki.Revoked{pki.ClusterTokenName(): time.Now()}.Encode()
	store := must(metastore.Open(filepath.Join(dir, "lost"), metastore.Options{}))
	defer store.Close()
	image := must(store.Snapshot())
	defer image.(io.Closer).Close()
	var sealed, old bytes.Buffer
	if err := cmp.Or(offline.WriteBackup(&sealed, image, must(offline.SealBackup(lost, must(secrets.ParseKeys(key))))), offline.WriteBackup(&old, image, "")); err != nil {
		t.Fatal(err)
	}
	plain := must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(sealed.Bytes())))))
	if bytes.Contains(plain, lost[pki.TokenKeyFile]) || bytes.Contains(plain, []byte(pki.AuthorityKeyFile)) {
		t.Error("the backup shows the keys")
	}

	h := &localHost{out: io.Discard}
	s := &setup{record: record{Master: true}, properties: map[string]string{workProperty: dir, folderProperty: dir + "/tls"}}
	open := func(text []byte, keyFlag string) (restoration, error) {
		s.backup = file("backup.gz", text)
		return h.planRestore(t.Context(), s, keyFlag)
	}
	right, whole := file("right", key), sealed.Bytes()
	for name, c := range map[string]struct {
		backup    []byte
		key, want string
	}{
		"no key":          {whole, "", "key for secrets is missing"},
		"a wrong key":     {whole, file("wrong", secrets.NewKey()), "this is another one"},
		"no key file":     {whole, file("token", []byte("word")), "is not a key"},
		"the key is lost": {whole, noKey, ""},
		"cut short":       {whole[:len(whole)-9], right, "not a backup"},
		"no backup":       {key, right, "not a backup"},
		"of release 0.6":  {old.Bytes(), "", ""},
	} {
		r, err := open(c.backup, c.key)
		if wantOutcome(t, name, err, c.want); r.authority != nil {
			t.Errorf("%s: it has an authority", name)
		}
	}
	for want, j := range map[string]offline.Journal{"a journal with data": journalOf(3, false), "its journal is missing": {Stranded: true}, "": journalOf(3, true)} {
		s.journal = j
		_, err := open(whole, right)
		wantOutcome(t, "folders", err, want)
	}
	s.journal = offline.Journal{}
	_, err := h.planRestore(t.Context(), &setup{}, "")
	wantOutcome(t, "a worker", err, "is for masters")

	r, sec, other := must(open(whole, right)), &security{folder: dir + "/tls"}, newToken()
	wantOutcome(t, "another token", r.certify(s, sec, "m9", nil, &other), "another cluster than the backup")
	stranger := must(must(other.Found("m9", time.Now())).Parse())
	wantOutcome(t, "another's folder", r.certify(s, &security{folder: "/etc/tls"}, "m9", stranger, nil), "move the folder away")
	wantOutcome(t, "an empty cluster's folder", r.certify(s, sec, "m9", stranger, &token), "")
	has := must(sec.granted.Parse())
	if sec.remedy != enrollAgain || has.Check(time.Now()) != nil || !has.Trusts(must(lost.Parse())) || !has.KnowsClusterToken() || has.HasClusterToken() {
		t.Errorf("the restored master has %s, and the revocations %v", has.Name, has.Revoked)
	}

	p := plan{setup: s, security: sec, services: []service{{conf: must(s.conf(conf.RoleMaster))}}}
	owner := units.Owner{UID: os.Getuid(), GID: os.Getgid()}
	earlier := secrets.NewKey()
	if err := cmp.Or(h.restore(p, owner), pki.Files{pki.SecretsKeyFile: earlier}.Write(sec.folder), r.installKey(sec.folder)); err != nil {
		t.Fatal(err)
	}
	if keys := must(pki.Read(sec.folder))[pki.SecretsKeyFile]; !bytes.HasPrefix(keys, key) || !bytes.Contains(keys, earlier) {
		t.Error("a key for secrets is missing")
	}
	s.backup = ""
	for _, before := range []*record{{}, nil} { // it stays until the host has left
		p.before = before
		err := h.restore(p, owner)
		if staged, _ := os.ReadFile(offline.StagedBackup(dir + "/journal")); err != nil || bytes.Equal(staged, whole) != (before != nil) {
			t.Errorf("%d bytes are staged: %v", len(staged), err)
		}
	}
}

func TestRestoreWhileMastersServe(t *testing.T) {
	const refused = "would not be read"
	for name, c := range map[string]struct {
		other        sighting
		cluster      string
		first, begun bool
		want         string
	}{
		"only the first master was lost":   {other: sighting{authority: "x"}, first: true, want: refused},
		"a later master of the restore":    {other: sighting{authority: "x"}},
		"the backup of another cluster":    {other: sighting{authority: "y"}, want: refused},
		"an empty cluster made by mistake": {other: sighting{authority: "y", cluster: "a"}, cluster: "a", first: true},
		"the same command again":           {other: sighting{authority: "y"}, first: true, begun: true},
		"the others have data":             {other: sighting{authority: "y", cluster: "a", names: 1}, cluster: "a", want: refused},
		"it would join the empty cluster":  {other: sighting{authority: "x", cluster: "a"}, cluster: "a", want: refused},
	} {
		wantOutcome(t, name, checkServing([]sighting{c.other}, c.cluster, "x", c.first, c.begun), c.want)
	}
}
