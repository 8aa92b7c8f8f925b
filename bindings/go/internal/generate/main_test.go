package main

import (
	"bytes"
	"os"
	"testing"
)

func TestTheCommittedTypesAreCurrent(t *testing.T) {
	want, err := generate("../../../../sidecar/src/api/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile("../../types.go")
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("types.go is stale (read error: %v): run `go generate` in bindings/go", err)
	}
}
