//go:build !linux

package seal

import "errors"

func newSecret() (*secret, error) {
	return new(secret), errors.New("locking keys in memory is not supported on this system")
}

func (*secret) free() {}
