//go:build !linux

package main

import (
	"errors"
	"os"
)

var errNoNamespaces = errors.New("this system has no network namespaces")

func newNamespace() (*os.File, error) { return nil, errNoNamespaces }

func inNamespace(*os.File, func() error) error { return errNoNamespaces }
