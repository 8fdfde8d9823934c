package enroll

import (
	"errors"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Grant is a master's answer to a host's request. It also returns the name in the certificate.
func Grant(c *pki.Credentials, req *clusterpb.JoinWithTokenRequest) (*clusterpb.CertificateFiles, pki.Name, error) {
	name, files, proof, err := c.Answer(pki.Request{
		Token: req.GetToken(), Host: req.GetHost(), Role: pki.Role(req.GetRole()), PublicKey: req.GetPublicKey(), Proof: req.GetProof(),
	}, time.Now())
	switch {
	case errors.Is(err, pki.ErrNoAuthority):
		return nil, name, status.Error(codes.FailedPrecondition, "this master issues no certificates: "+err.Error())
	case err != nil:
		return nil, name, status.Error(codes.PermissionDenied, err.Error())
	}
	return &clusterpb.CertificateFiles{Files: files, Proof: proof}, name, nil
}
