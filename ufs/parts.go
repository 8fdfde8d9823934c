package ufs

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"
	"syscall"
)

// A file can reach a store as numbered parts, which come in any order and from any process. A [PartTaker] adds them to its own upload.
// Every other kind keeps each as a hidden file in its root, where no rename disturbs it, until [AppendPart] copies it into an upload.

// PartTaker is an ability of a [Changer] whose uploads take numbered parts in the place of one Fill.
type PartTaker interface {
	// FillPart sends a part, whose number is from 1 to 10,000. Finish replaces the part that had the number; Abort leaves it.
	FillPart(ctx context.Context, name, upload string, number int) (Filler, error)
	// JoinParts makes the receipt for [Changer.Complete] of those of some parts, in the order of their numbers. It makes no request.
	JoinParts(name, upload string, receipts []string) (receipt string, err error)
}

// Part says where the bytes of one part go.
type Part struct {
	Number int
	Token  string // as in a [Draft], but of this one try
	Upload string // that a [PartTaker] has begun
}

const partPrefix = "part:"

// Handle names the part for [FillUpload] and [CancelUpload].
func (p Part) Handle() string {
	return fmt.Sprintf("%s%d:%s:%s", partPrefix, p.Number, p.Token, p.Upload)
}

// ParsePart reports whether a handle is that of a part.
func ParsePart(handle string) (p Part, is bool) {
	rest, is := strings.CutPrefix(handle, partPrefix)
	fields := strings.SplitN(rest, ":", 3)
	if !is || len(fields) < 3 {
		return p, false
	}
	number, err := strconv.Atoi(fields[0])
	return Part{number, fields[1], fields[2]}, err == nil
}

func (p Part) hidden() (string, error) { return StagedFor(Draft{Token: p.Token}) }

// FillUpload is [Changer.Fill] that also takes the handle of a part.
func FillUpload(ctx context.Context, u UFS, name, handle string) (Filler, error) {
	c, err := ChangerOf(u)
	if err != nil {
		return nil, err
	}
	p, is := ParsePart(handle)
	if !is {
		return c.Fill(ctx, name, handle)
	}
	if taker, able := u.(PartTaker); able {
		return taker.FillPart(ctx, name, p.Upload, p.Number)
	}
	hidden, err := p.hidden()
	if err != nil {
		return nil, err
	}
	w, err := Create(ctx, u, hidden, 0o600)
	if err != nil {
		return nil, err
	}
	return hiddenFiller{w, hidden}, nil
}

// CancelUpload is [Changer.Cancel] that also takes the handle of a part. Those of a [PartTaker] go with their upload.
func CancelUpload(ctx context.Context, u UFS, d Draft, handle string) error {
	c, err := ChangerOf(u)
	if err != nil {
		return err
	}
	p, is := ParsePart(handle)
	if !is {
		return c.Cancel(ctx, d, handle)
	}
	if _, able := u.(PartTaker); able {
		return nil
	}
	hidden, err := p.hidden()
	if err == nil {
		err = c.Remove(ctx, hidden)
	}
	if Errno(err) == syscall.ENOENT {
		return nil
	}
	return err
}

// hiddenPart is the receipt of a part in a hidden file.
type hiddenPart struct {
	Name    string `json:"name"`
	Version []byte `json:"version"`
	Size    int64  `json:"size"`
}

type hiddenFiller struct {
	*Writer
	name string
}

func (f hiddenFiller) Finish(ctx context.Context) (string, error) {
	info, err := f.Commit(ctx)
	if err != nil {
		return "", err
	}
	receipt, err := json.Marshal(hiddenPart{f.name, []byte(info.Version), info.Size})
	return string(receipt), err
}

func (f hiddenFiller) Abort() { _ = f.Writer.Abort() } // nothing is visible

// AppendPart copies a part from its hidden file to an upload, and returns its length. ENOENT or ESTALE says that it is gone or has changed.
func AppendPart(ctx context.Context, u UFS, to Filler, receipt string) (int64, error) {
	var p hiddenPart
	if json.Unmarshal([]byte(receipt), &p) != nil || !IsStaged(p.Name) {
		return 0, &Reason{Errno: syscall.ENOENT, Text: "not the receipt of a part"}
	}
	if splicer, able := to.(Splicer); able {
		return p.Size, splicer.Splice(ctx, Object{Name: p.Name, Version: Version(p.Version)}, 0, p.Size)
	}
	r, err := u.Open(ctx, p.Name, Version(p.Version), 0, p.Size)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	return io.Copy(to, r)
}

const (
	stagedPrefix = ".goosefs-"
	stagedSuffix = ".staged"
)

// Staged returns a hidden name beside name, made of an id.
func Staged(name string, id int64) string {
	staged := fmt.Sprintf("%s%x%s", stagedPrefix, id, stagedSuffix)
	if parent := Parent(name); parent != "" {
		return parent + "/" + staged
	}
	return staged
}

// StagedFor is the name beside a draft's under which a kind with folders keeps its upload.
func StagedFor(d Draft) (string, error) {
	foreign := func(r rune) bool {
		return !(r == '-' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z')
	}
	if d.Token == "" || len(d.Token) > 64 || strings.ContainsFunc(d.Token, foreign) {
		return "", &Reason{Errno: syscall.EINVAL, Text: "a token has 1 to 64 letters, digits and hyphens"}
	}
	return path.Join(Parent(d.Name), stagedPrefix+"t-"+d.Token+stagedSuffix), nil
}

// IsStaged reports whether an element of a name is one that [Staged] or [StagedFor] makes.
// Kinds that can be written to do not list such names, and a directory that holds nothing else can be removed.
func IsStaged(element string) bool {
	return strings.HasPrefix(element, stagedPrefix) && strings.HasSuffix(element, stagedSuffix)
}
