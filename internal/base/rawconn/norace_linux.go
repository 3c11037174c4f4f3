//go:build !race

package rawconn

func raceAfterRead(uintptr) {}

func raceBeforeWrite() {}
