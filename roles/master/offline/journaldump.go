package offline

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"goosefs/internal/conf"
	"goosefs/internal/secrets"
	"goosefs/metastore/metapb"
	"goosefs/raftlog"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// CommandName is the file that [DumpJournal] makes, for people who look for what happened.
const CommandName = "edits.txt"

// DumpJournal writes each command from index start on and before end to a file in the folder out, as a line of JSON. An end of 0 is
// none. It returns how many there were.
func DumpJournal(journal, out string, start, end uint64) (n int, err error) {
	if err := os.MkdirAll(out, 0o700); err != nil {
		return 0, err
	}
	f, err := os.OpenFile(filepath.Join(out, CommandName), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, err
	}
	w := bufio.NewWriter(f)
	err = raftlog.ReadJournal(journal, func(e raftlog.JournalEntry) error {
		if e.Index < start || end > 0 && e.Index >= end {
			return nil
		}
		line, err := DumpLine(e)
		if err == nil {
			n++
			_, err = fmt.Fprintf(w, "%s\n", line)
		}
		return err
	})
	return n, errors.Join(err, w.Flush(), f.Close())
}

// DumpLine is an entry as JSON, without the values of secret options.
func DumpLine(e raftlog.JournalEntry) ([]byte, error) {
	entry := struct {
		Index   uint64          `json:"index"`
		Term    uint64          `json:"term"`
		Command json.RawMessage `json:"command,omitempty"`
		Unknown string          `json:"unknown,omitempty"` // why the command cannot be shown
	}{Index: e.Index, Term: e.Term}
	var c metapb.Command
	if err := proto.Unmarshal(e.Command, &c); err != nil {
		entry.Unknown = err.Error()
		return json.Marshal(entry)
	}
	mask(&c)
	text, err := protojson.Marshal(&c)
	if err != nil {
		return nil, err
	}
	entry.Command = text
	return json.Marshal(entry)
}

// mask hides what is secret of mounts and access keys, and the bytes of files.
func mask(c *metapb.Command) {
	hide := func(options []*metapb.Pair, hidden []string) {
		for _, o := range options {
			if o.Value = []byte(secrets.MaskURI(string(o.Value))); conf.IsSecret(o.Name) || slices.Contains(hidden, o.Name) {
				o.Value = []byte("******")
			}
		}
	}
	if m := c.GetAddMount(); m != nil {
		m.Ufs = secrets.MaskURI(m.Ufs)
		hide(m.Options, m.Secrets)
	}
	for _, m := range c.GetReplaceSecrets().GetMounts() {
		m.Ufs = secrets.MaskURI(m.Ufs)
		hide(m.Options, m.Secrets)
	}
	if m := c.GetPublishFile(); m != nil {
		m.Content = nil
	}
	if m := c.GetPutObject(); m != nil {
		m.Content = nil
	}
	for _, k := range append(c.GetReplaceSecrets().GetKeys(), c.GetAddAccessKey().GetKey()) {
		if k != nil {
			k.Secret = "******"
		}
	}
	if m := c.GetUpdateMount(); m != nil {
		hide(m.Options, m.Secrets)
	}
	if m := c.GetSetNamespace(); m != nil {
		hide(m.SetOptions, m.Secrets)
	}
}
