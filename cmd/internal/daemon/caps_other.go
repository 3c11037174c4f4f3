//go:build !linux

package daemon

import "errors"

func execWithRemoveCaps([]string) error { return errors.ErrUnsupported }
