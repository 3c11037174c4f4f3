//go:build !unix

package seal

import "os"

func copyOwner(_, _ *os.File) error { return nil }

func lock(string) (unlock func(), err error) { return func() {}, nil }
