// Command traffic provides the grpc-go and net/http peers of scripts/suites/peers and scripts/soak.
//
//	traffic serve HTTP_ADDRESS GRPC_ADDRESS
//	traffic check ADDRESS [CA_FILE]
//	traffic soak SECONDS ADDRESS TLS_ADDRESS CA_FILE
//
// check and soak print one JSON result per line.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log"
	"os"
	"time"
)

// A result reports one check or workload.
type result struct {
	Name   string `json:"name"`
	Passed bool   `json:"passed"`
	Detail string `json:"detail"`
}

func (r result) print() {
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
		log.Fatal(err)
	}
}

func main() {
	switch args := os.Args[1:]; {
	case len(args) == 3 && args[0] == "serve":
		go serveGRPC(args[2])
		serveHTTP(args[1])
	case len(args) == 2 && args[0] == "check":
		check(args[1], nil)
	case len(args) == 3 && args[0] == "check":
		check(args[1], trust(args[2]))
	case len(args) == 5 && args[0] == "soak":
		soak(must(time.ParseDuration(args[1]+"s")), args[2], args[3], trust(args[4]))
	default:
		log.Fatal("usage: see main.go")
	}
}

func trust(caFile string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(caFile)))
	return &tls.Config{RootCAs: roots}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
