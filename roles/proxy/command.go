package proxy

import (
	"encoding/json"
	"fmt"
	"text/tabwriter"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/secrets"

	"github.com/urfave/cli/v2"
)

// KeyCommand is `goosefs accesskey`. open makes the client of a user's command.
func KeyCommand(open func(*cli.Context) (*client.FS, error)) *cli.Command {
	action := func(arguments int, run func(*cli.Context, *client.FS) error) cli.ActionFunc {
		return func(c *cli.Context) error {
			if c.NArg() != arguments {
				return cli.Exit(fmt.Sprintf("accesskey %s: wrong number of arguments\nUsage: %s", c.Command.Name, c.Command.UsageText), 2)
			}
			fs, err := open(c)
			if err == nil {
				defer fs.Close()
				err = run(c, fs)
			}
			if err != nil {
				return cli.Exit("accesskey "+c.Command.Name+": "+err.Error(), 1)
			}
			return nil
		}
	}
	asJSON := []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print JSON, one object a line", DisableDefaultText: true}}
	return &cli.Command{
		Name:        "accesskey",
		Usage:       "issue, list and revoke the keys of S3 clients",
		UsageText:   "goosefs accesskey issue|list|revoke [options]",
		Description: "A client of goosefs proxy acts as the user of its key. The commands are for superusers.\n\nExample:\n  sudo goosefs accesskey issue alice",
		Subcommands: []*cli.Command{{
			Name: "issue", Usage: "make a key for a user, and print it", UsageText: "goosefs accesskey issue [--json] USER",
			Description: "The secret is printed only this once.\n\nExamples:\n  export $(sudo goosefs accesskey issue alice)",
			Flags:       asJSON, Action: action(1, issueKey),
		}, {
			Name: "list", Usage: "print all keys, without their secrets", UsageText: "goosefs accesskey list [--json]",
			Description: "Examples:\n  sudo goosefs accesskey list",
			Flags:       asJSON, Action: action(0, listKeys),
		}, {
			Name: "revoke", Usage: "remove a key", UsageText: "goosefs accesskey revoke ID",
			Description: fmt.Sprintf("Proxies refuse the key, and URLs that were signed with it, within %v.\n\nExamples:\n  sudo goosefs accesskey revoke GFSK7Q2M4XW3B5N6ZTRA", keyKept),
			Action:      action(1, revokeKey),
		}},
	}
}

type printedKey struct {
	ID      string `json:"id"`
	User    string `json:"user"`
	Secret  string `json:"secret,omitempty"`
	Created string `json:"created"`
}

func printed(k client.AccessKey) printedKey {
	return printedKey{k.ID, k.User, k.Secret, k.Created.UTC().Format(time.RFC3339)}
}

func issueKey(c *cli.Context, fs *client.FS) error {
	k, err := fs.IssueAccessKey(c.Context, c.Args().First())
	if err != nil {
		return err
	}
	secrets.Protect(c.App.Writer)
	if c.Bool("json") {
		return json.NewEncoder(c.App.Writer).Encode(printed(k))
	}
	_, err = fmt.Fprintf(c.App.Writer, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", k.ID, k.Secret)
	return err
}

func listKeys(c *cli.Context, fs *client.FS) error {
	keys, err := fs.AccessKeys(c.Context)
	if err != nil {
		return err
	}
	table := tabwriter.NewWriter(c.App.Writer, 0, 0, 2, ' ', 0)
	if !c.Bool("json") {
		fmt.Fprintln(table, "ID\tUSER\tCREATED")
	}
	for _, k := range keys {
		if c.Bool("json") {
			json.NewEncoder(table).Encode(printed(k))
		} else {
			fmt.Fprintf(table, "%s\t%s\t%s\n", k.ID, k.User, printed(k).Created)
		}
	}
	return table.Flush()
}

func revokeKey(c *cli.Context, fs *client.FS) error {
	if err := fs.RevokeAccessKey(c.Context, c.Args().First()); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.App.Writer, "Revoked the access key %s\n", c.Args().First())
	return err
}
