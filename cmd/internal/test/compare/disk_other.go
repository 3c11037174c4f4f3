//go:build !linux

package main

import "errors"

var errNoDisks = errors.New("cannot mount a small disk, which needs Linux")

func mountDisk(string) error        { return errNoDisks }
func unmountDisk(string) error      { return errNoDisks }
func leaveFree(string, int64) error { return errNoDisks }
