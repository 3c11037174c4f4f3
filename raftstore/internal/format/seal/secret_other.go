//go:build !linux

package seal

import "errors"

func newSecret() (*secret, error) {
	return new(secret), errors.New("this program does not know how on this system")
}

func (*secret) free() {}
