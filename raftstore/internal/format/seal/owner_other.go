//go:build !unix

package seal

import "os"

func copyOwner(_, _ *os.File) error { return nil }

func isReadOnly(os.FileInfo) bool { return false }

func lock(string) (unlock func(), err error) { return func() {}, nil }
