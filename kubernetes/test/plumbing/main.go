// Plumbing does the small jobs of the Kubernetes that node/up starts:
//
//	plumbing new-key                    prints a key for service accounts
//	plumbing names ADDRESS KUBECONFIG   is the cluster's name server
//	plumbing forward ADDRESS NAMESPACE  prints a port of loopback that leads to an address in a network namespace
package main

import (
	"errors"
	"log"
	"os"

	"k8s.io/client-go/util/keyutil"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	switch {
	case len(args) == 1 && args[0] == "new-key":
		key, err := keyutil.MakeEllipticPrivateKeyPEM()
		if err == nil {
			_, err = os.Stdout.Write(key)
		}
		return err
	case len(args) == 3 && args[0] == "names":
		return answerNames(args[1], args[2])
	case len(args) == 3 && args[0] == "forward":
		return forward(args[1], args[2])
	}
	return errors.New("usage: plumbing new-key | names ADDRESS KUBECONFIG | forward ADDRESS NAMESPACE")
}
