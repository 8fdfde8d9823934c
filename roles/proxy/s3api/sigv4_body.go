package s3api

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// Chunked says whether the body comes in chunks. Then X-Amz-Decoded-Content-Length has its length.
func (s Signature) Chunked() bool {
	p := s.claim.payload
	return p == unsignedChunks || p == signedChunks || p == signedTrailer
}

// Body reads the bytes that a body stands for. They are the signer's only once it has returned io.EOF. By then the headers that follow the
// last chunk are in trailer.
func (s Signature) Body(body io.Reader, trailer http.Header) (io.Reader, error) {
	switch p := s.claim.payload; {
	case p == unsignedPayload:
		return body, nil
	case p == unsignedChunks:
		return &chunks{from: bufio.NewReaderSize(body, maxLine), trailer: trailer}, nil
	case s.Chunked():
		return &chunks{from: bufio.NewReaderSize(body, maxLine), trailer: trailer, signed: s, hash: sha256.New(), previous: s.claim.signature}, nil
	}
	want, err := hex.DecodeString(s.claim.payload)
	if err != nil || len(want) != sha256.Size {
		return nil, InvalidArgument.Errorf("x-amz-content-sha256 must be a SHA-256, %s, %s, %s or %s.", unsignedPayload, unsignedChunks, signedChunks, signedTrailer)
	}
	return &hashed{body, sha256.New(), want}, nil
}

// hashed is a body whose hash was signed.
type hashed struct {
	from io.Reader
	hash hash.Hash
	want []byte
}

func (h *hashed) Read(p []byte) (int, error) {
	n, err := h.from.Read(p)
	if h.hash.Write(p[:n]); err == io.EOF && !bytes.Equal(h.hash.Sum(nil), h.want) {
		err = XAmzContentSHA256Mismatch.Errorf("The body does not have the hash that x-amz-content-sha256 names.")
	}
	return n, err
}

const (
	maxLine     = 4096
	maxTrailers = 16 // lines
)

// chunks decodes aws-chunked. It keeps no chunk in memory, so one may have any size.
//
//	LENGTH[;chunk-signature=SIGNATURE] CRLF BYTES CRLF … 0[;chunk-signature=SIGNATURE] CRLF [NAME:VALUE CRLF]… CRLF
type chunks struct {
	from    *bufio.Reader
	trailer http.Header
	left    int64 // of the chunk
	begun   bool
	err     error

	signed             Signature
	hash               hash.Hash // of the chunk; nil: chunks are not signed
	previous, promised string    // signatures: of the chunk before, and of this one
}

func (c *chunks) Read(p []byte) (n int, err error) {
	if c.err == nil && c.left == 0 {
		c.err = c.next()
	}
	if c.err != nil {
		return 0, c.err
	}
	n, err = c.from.Read(p[:min(int64(len(p)), c.left)])
	if c.left -= int64(n); c.hash != nil {
		c.hash.Write(p[:n])
	}
	c.err = early(err)
	return n, c.err
}

// early is the error of a body that ends where more must follow.
func early(err error) error {
	if err == io.EOF {
		return IncompleteBody.Errorf("The body ends before its last chunk.")
	}
	return err
}

func malformedChunk(what string) error {
	return InvalidRequest.Errorf("The body is not aws-chunked: %s.", what)
}

// line reads a line. At the end of the body it is what is left.
func (c *chunks) line() (string, error) {
	line, err := c.from.ReadSlice('\n')
	if err == bufio.ErrBufferFull {
		return "", malformedChunk("a line is too long")
	}
	return strings.TrimRight(string(line), "\r\n"), err
}

// next ends a chunk and begins the next one. After the last one it returns io.EOF.
func (c *chunks) next() error {
	if c.begun {
		if line, err := c.line(); err != nil {
			return early(err)
		} else if line != "" {
			return malformedChunk("a chunk is longer than it says")
		}
		if err := c.verify(); err != nil {
			return err
		}
	}
	line, err := c.line()
	if err != nil {
		return early(err)
	}
	digits, extension, _ := strings.Cut(line, ";")
	length, err := strconv.ParseUint(digits, 16, 63)
	if err != nil {
		return malformedChunk("a chunk does not begin with its length")
	}
	c.begun, c.left, c.promised = true, int64(length), strings.TrimPrefix(extension, "chunk-signature=")
	if length > 0 {
		return nil
	}
	if err := c.verify(); err != nil {
		return err
	}
	return c.readTrailer()
}

// verify checks the signature of the chunk that has been read.
func (c *chunks) verify() error {
	if c.hash == nil {
		return nil
	}
	if !c.signed.signs(c.promised, algorithm+"-PAYLOAD", c.previous, hashOf(""), hex.EncodeToString(c.hash.Sum(nil))) {
		return SignatureDoesNotMatch.Errorf("The signature of a chunk does not match its bytes.")
	}
	c.previous = c.promised
	c.hash.Reset()
	return nil
}

// readTrailer reads to the end of the body. Clients differ in their empty lines.
func (c *chunks) readTrailer() error {
	var canonical, signature string
	for range maxTrailers {
		line, err := c.line()
		if err != nil && err != io.EOF {
			return err
		}
		name, value, found := strings.Cut(line, ":")
		switch name, value = strings.ToLower(name), strings.TrimSpace(value); {
		case line == "":
		case !found:
			return malformedChunk("what follows the last chunk is no header")
		case name == "x-amz-trailer-signature":
			signature = value
		default:
			canonical += name + ":" + value + "\n"
			c.trailer.Add(name, value)
		}
		if err == nil {
			continue
		}
		if c.hash != nil && canonical != "" && !c.signed.signs(signature, algorithm+"-TRAILER", c.previous, hashOf(canonical)) {
			return SignatureDoesNotMatch.Errorf("The signature of the trailer does not match it.")
		}
		return io.EOF
	}
	return malformedChunk("the trailer is too long")
}
