package shell

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

// cursorEvery is how often JSON output repeats a cursor that has moved on without a change, so that a saved one does not get too old.
const cursorEvery = 10 * time.Second

func watchVerb() verb {
	return verb{
		name: "watch", args: "[--cursor <cursor>] [--cached] [-n <changes>] <path>",
		summary: "print the changes below a path as they happen",
		about: "It prints the changes of all clients and of the under file system, in order, until it is interrupted. Each line begins with a cursor, " +
			"from which a later run can resume. The tree is loaded first, and then the first line says where the watch begins.",
		examples: []string{"goosefs fs watch /data", "goosefs fs watch --json /data/incoming"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				&cli.StringFlag{Name: "cursor", Usage: "begin after the line with this cursor"},
				toggle("cached", "do not load the tree, or compare it with the under file system"),
				&cli.Uint64Flag{Name: "n", Usage: "end after this many changes", DefaultText: "never"},
				jsonFlag(),
			}
		},
		min: 1, max: 1,
		run: watch,
	}
}

func watch(ctx context.Context, s *session) error {
	path, err := cleanPath(s.arg(0))
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	p := &feedPrinter{session: s, left: s.flags.Uint64("n")}
	for batch, err := range c.Feed(ctx, path, client.FeedOptions{Cursor: s.flags.String("cursor"), Cached: s.flags.Bool("cached")}) {
		if err != nil {
			if p.reached != "" && errnoOf(err) != syscall.ERANGE {
				fmt.Fprintf(s.errOut, "to resume, add --cursor %s\n", p.reached)
			}
			return err
		}
		if done, err := p.print(batch); done || err != nil {
			return err
		}
	}
	return nil
}

// feedPrinter prints the batches of a feed.
type feedPrinter struct {
	*session
	left      uint64 // changes to print; 0: all
	reached   string // the cursor after the last batch
	printed   string // the last cursor in the output
	printedAt time.Time
}

type feedJSON struct {
	Cursor    string    `json:"cursor"`
	Kind      string    `json:"kind"`
	Path      string    `json:"path,omitempty"`
	From      string    `json:"from,omitempty"`
	Type      string    `json:"type,omitempty"` // file, directory
	Populated bool      `json:"populated,omitempty"`
	Length    *int64    `json:"length,omitempty"`
	Source    bool      `json:"source,omitempty"`
	Time      time.Time `json:"time,omitzero"`
}

// print reports whether enough changes have been printed.
func (p *feedPrinter) print(batch client.FeedBatch) (done bool, err error) {
	if batch.Warning != "" {
		fmt.Fprintf(p.errOut, "warning: %s\n", cmdline.OneLine(batch.Warning))
	}
	stale := p.wantsJSON() && batch.Cursor != p.printed && time.Since(p.printedAt) >= cursorEvery
	if len(batch.Changes) == 0 && (p.printed == "" || stale) {
		err = p.line(client.FeedChange{Cursor: batch.Cursor, Kind: "cursor"})
	}
	for _, c := range batch.Changes {
		if err == nil && !done {
			err, done = p.line(c), p.left == 1
			p.left -= min(p.left, 1)
		}
	}
	if p.reached = batch.Cursor; err != nil {
		return false, err
	}
	return done, p.sayf("")
}

func (p *feedPrinter) line(c client.FeedChange) error {
	p.printed, p.printedAt = c.Cursor, time.Now()
	if p.wantsJSON() {
		line := feedJSON{Cursor: c.Cursor, Kind: c.Kind, Path: c.Path, From: c.From, Populated: c.Populated, Source: c.FromSource, Time: c.Time.UTC()}
		if c.Dir {
			line.Type = "directory"
		} else if c.Path != "" {
			line.Type, line.Length = "file", &c.Length
		}
		return p.json(line)
	}
	return p.printf("%s %s\n", c.Cursor, changeText(c))
}

func changeText(c client.FeedChange) string {
	text, slash := c.Kind, ""
	if c.Dir {
		slash = "/"
	}
	if c.From != "" {
		text += " " + cmdline.OneLine(c.From) + slash + " ->"
	}
	if c.Path != "" {
		text += " " + cmdline.OneLine(c.Path) + slash
	}
	if c.Populated {
		text += " (populated)"
	}
	if c.FromSource {
		text += " (source)"
	}
	return text
}
