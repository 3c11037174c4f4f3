package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/base/atomicfile"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/raftstore"
)

// This file protects the only copy of lost data. After all nodes have started empty, a scheduled backup of the new
// cluster would replace the last backup of the lost cluster. The rules are:
//
//  1. The old file is renamed, or "kept", if it is a backup of another cluster, and more than twice as large as
//     the new backup. A restored or recovered cluster has another ID too, but still has the data. Keeping its old
//     backup would preserve erased users, and could fill the volume.
//  2. A backup of version 0.16.0 or earlier has no cluster ID, so every later version takes it for another cluster's.
//     The first backup after an upgrade may thus keep a file needlessly, but a loss at that time costs no data.
//  3. The kept file is named after its cluster, so a second loss keeps a second file. Only a later backup of the same
//     cluster replaces a kept file.
//  4. Every backup warns of the kept files, because the output of one scheduled run is easily lost.

const (
	// keptInfix separates the original name of a kept file from its cluster ID.
	keptInfix = ".kept-"
	// unknownCluster takes the place of a missing or invalid cluster ID in the name of a kept file.
	unknownCluster = "unknown"
)

var validClusterID = regexp.MustCompile(`^[0-9a-f]{16}$`)

// commitBackup replaces the file at path with f, which holds the complete backup that info summarizes. It first
// renames the old file if that must be kept.
func commitBackup(f *atomicfile.File, path string, info raftstore.BackupInfo) error {
	target, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f.Commit()
	} else if err != nil {
		return err
	}
	oldFile, err := os.Stat(target)
	if err != nil {
		return err
	}
	newFile, err := f.Stat()
	if err != nil {
		return err
	}
	old, isBackup, err := readBackupHeader(target)
	if err != nil {
		return err
	}
	if !isBackup || isSameCluster(old, info) || oldFile.Size() <= 2*newFile.Size() {
		return f.Commit()
	}
	kept, err := keepBackup(target, old)
	if err != nil {
		return config.Hint(
			fmt.Errorf("%s may hold the only backup of a lost cluster, and was not replaced: %w", sanitize(path), err),
			"Move it away, or give another file name.")
	}
	err = f.Commit()
	if _, statErr := os.Lstat(target); err != nil && errors.Is(statErr, fs.ErrNotExist) {
		return errors.Join(err, os.Rename(kept, target))
	}
	return err
}

// isSameCluster reports whether two backups seem to come from one cluster. A missing ID alone does not show that,
// because a new cluster has no ID in its first moments either.
func isSameCluster(a, b raftstore.BackupInfo) bool {
	return a.ClusterID == b.ClusterID && (a.ClusterID != "" || a.Version == b.Version)
}

// keepBackup renames the backup at path, which has the given header, and returns its new path.
func keepBackup(path string, header raftstore.BackupInfo) (kept string, err error) {
	kept = path + keptInfix + unknownCluster
	if validClusterID.MatchString(header.ClusterID) {
		kept = path + keptInfix + header.ClusterID
	}
	if _, err := os.Lstat(kept); !errors.Is(err, fs.ErrNotExist) {
		existing, isBackup, err := readBackupHeader(kept)
		if err != nil {
			return "", err
		}
		if !isBackup || !isSameCluster(existing, header) || existing.Time.After(header.Time) {
			return "", fmt.Errorf("cannot rename it, because %s exists", sanitize(kept))
		}
	}
	return kept, os.Rename(path, kept)
}

// readBackupHeader returns the time and the origin of the backup at path, without reading all of the file.
func readBackupHeader(path string) (header raftstore.BackupInfo, isBackup bool, err error) {
	start, _, err := readStart(path)
	if err != nil {
		return header, false, err
	}
	header, _ = raftstore.ReadBackup(bytes.NewReader(start), nil) // The start alone is a truncated backup.
	return header, !header.Time.IsZero(), nil
}

// warnOfKeptBackups names each file that this or an earlier backup to path has kept.
func (c *call) warnOfKeptBackups(path string) {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return
	}
	dir, name := filepath.Dir(target), filepath.Base(target)
	entries, _ := os.ReadDir(dir) // The commit has just opened the directory for reading.
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), name+keptInfix) {
			continue
		}
		kept := filepath.Join(dir, entry.Name())
		header, isBackup, _ := readBackupHeader(kept) // The next backup repeats a warning that an error has hidden.
		if info, err := os.Stat(kept); err == nil && isBackup {
			c.warnf("%s was kept, because it seems to be another cluster's backup (%s, taken at %s). If data were "+
				"lost, restore it. Delete it when you no longer need it.",
				kept, bytesize.Format(info.Size()), header.Time.Local().Format(time.DateTime))
		}
	}
}
