package fetch

import (
	"errors"
	"io"
	"net/url"
)

// Body turns errors of an exchange's body into the caller's, about the URL At. End
// of data is left to [ufs.Exact] to judge.
type Body struct {
	*Exchange
	At *url.URL
}

// Read implements io.Reader.
func (b Body) Read(p []byte) (int, error) {
	n, err := b.Exchange.Read(p)
	if err != nil && err != io.EOF && !errors.Is(err, io.ErrUnexpectedEOF) {
		err = Unanswered("read", b.At, err)
	}
	return n, err
}
