package walfile

import (
	"io"
	"log"
	"os"
	"testing"
)

func TestImportLeavesStandardLogger(t *testing.T) {
	// "go test -json" replaces os.Stderr after the packages have been initialized.
	if f, ok := log.Writer().(*os.File); !ok || f.Name() != "/dev/stderr" || log.Flags() != log.LstdFlags {
		t.Errorf("the standard logger writes to a %T, with the flags %d", log.Writer(), log.Flags())
	}
}

func TestRestoreLoggerKeepsProgramsOutput(t *testing.T) {
	l := log.New(io.Discard, "", 0)
	if restoreLogger(l); l.Writer() != io.Discard || l.Flags() != 0 {
		t.Errorf("the logger writes to a %T, with the flags %d", l.Writer(), l.Flags())
	}
}
