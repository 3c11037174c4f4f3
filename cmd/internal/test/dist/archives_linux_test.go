package dist

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"debug/buildinfo"
	"debug/elf"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestArchives checks that the archives and Debian packages from "make dist" contain what docs/deploy.md promises, for
// amd64 and arm64.
func TestArchives(t *testing.T) {
	if os.Getenv(enableEnv) == "" {
		t.Skip("this test builds all programs: run \"make dist-check\"")
	}
	const version = "1.2.3-rc1"
	dir := build(t, version, "amd64", "arm64")
	cmd := exec.Command("sha256sum", "--check", "--strict", "SHA256SUMS")
	cmd.Dir = dir
	checked, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("SHA256SUMS: %v\n%s", err, checked)
	}
	all, err := os.ReadDir(dir)
	testutil.OK(t, err)
	if n := bytes.Count(checked, []byte(": OK\n")); n != len(all)-1 {
		t.Errorf("SHA256SUMS lists %d files, want %d", n, len(all)-1)
	}
	sources, err := filepath.Glob(testutil.SourcePath("cmd/dc_*"))
	testutil.OK(t, err)
	for arch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		top := "distcache-" + version + "-linux-" + arch
		f, err := os.Open(filepath.Join(dir, top+".tar.gz"))
		testutil.OK(t, err)
		defer f.Close()
		z, err := gzip.NewReader(f)
		testutil.OK(t, err)
		archive := unpack(t, z)
		for _, name := range []string{"README.md", "LICENSE", "CHANGELOG.md", "systemd/dc_server.service",
			"systemd/dc_client.socket", "etc/dc_server.conf", "etc/dc_client.conf", "docs/grafana-dashboard.json",
			"docs/alerts.yml", "docs/deploy.md", "deploy/Containerfile", "deploy/compose.yaml",
			"deploy/kubernetes.yaml", "deploy/chart/templates/nodes.yaml", "deploy/chart/alerts.yml",
			"completion/bash", "completion/zsh"} {
			if len(archive[top+"/"+name]) == 0 {
				t.Errorf("%s: archive lacks %s; it has %q", arch, name, slices.Sorted(maps.Keys(archive)))
			}
		}
		if !bytes.Contains(archive[top+"/deploy/chart/Chart.yaml"], []byte("\nversion: "+version+"\n")) {
			t.Errorf("%s: the chart does not have the version %s", arch, version)
		}
		notices := archive[top+"/THIRD-PARTY-NOTICES"]
		var deb map[string][]byte
		if _, err := exec.LookPath("dpkg-deb"); err == nil {
			file := globOne(t, dir, "distcache_1.2.3~rc1_"+arch+".deb")
			out, err := exec.Command("dpkg-deb", "--field", file, "Architecture").Output()
			if strings.TrimSpace(string(out)) != arch {
				t.Errorf("%s has the wrong architecture: got %s, %v", file, out, err)
			}
			out, err = exec.Command("dpkg-deb", "--fsys-tarfile", file).Output()
			testutil.OK(t, err)
			deb = unpack(t, bytes.NewReader(out))
			if !bytes.Equal(deb["./usr/share/distcache/THIRD-PARTY-NOTICES"], notices) {
				t.Errorf("%s: the notices differ between the package and the archive", arch)
			}
			if _, err := exec.LookPath("lintian"); err == nil {
				out, err := exec.Command("lintian", "--no-cfg", "--allow-root", "--fail-on", "error",
					file).CombinedOutput()
				if err != nil {
					t.Errorf("lintian: %v\n%s", err, out)
				}
			}
		}
		for _, source := range sources {
			name := filepath.Base(source)
			program := archive[top+"/bin/"+name]
			e, err := elf.NewFile(bytes.NewReader(program))
			if err != nil {
				t.Errorf("%s: %s: %v", arch, name, err)
				continue
			}
			checkNotices(t, program, string(notices))
			static := !slices.ContainsFunc(e.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP })
			if e.Machine != machine || !static {
				t.Errorf("%s: %s is for %v, static: %v", arch, name, e.Machine, static)
			}
			if !bytes.Contains(program, []byte(version)) {
				t.Errorf("%s: %s does not contain the version string", arch, name)
			}
			if deb != nil && !bytes.Equal(deb["./usr/bin/"+name], program) {
				t.Errorf("%s: %s differs between the package and the archive", arch, name)
			}
			if archive[top+"/man/man1/"+name+".1"] == nil && archive[top+"/man/man8/"+name+".8"] == nil {
				t.Errorf("%s: %s has no manual page", arch, name)
			}
			if arch != runtime.GOARCH {
				continue
			}
			path := filepath.Join(t.TempDir(), name)
			testutil.OK(t, os.WriteFile(path, program, 0o755))
			out, err := exec.Command(path, "-version").Output()
			if !strings.HasPrefix(string(out), name+" "+version+" (go") {
				t.Errorf("%s -version: %s, %v", name, out, err)
			}
		}
	}
}

// checkNotices checks that notices has a licence for Go, and for each module that is linked into program.
func checkNotices(t *testing.T, program []byte, notices string) {
	t.Helper()
	info, err := buildinfo.Read(bytes.NewReader(program))
	testutil.OK(t, err)
	titles := []string{"Go " + info.GoVersion}
	for _, module := range info.Deps {
		titles = append(titles, module.Path+"@"+module.Version)
	}
	for _, title := range titles {
		const heading = "\n======== "
		_, section, _ := strings.Cut(notices, heading+title+"\n")
		section, _, _ = strings.Cut(section, heading)
		if !strings.Contains(strings.ToLower(section), "copyright") {
			t.Errorf("%s: the notices have no licence for %s", info.Path, title)
		}
	}
}

// TestDefaultVersion checks that without VERSION, the files are named after the version in the source.
func TestDefaultVersion(t *testing.T) {
	if os.Getenv(enableEnv) == "" {
		t.Skip("this test builds all programs: run \"make dist-check\"")
	}
	testutil.Needs(t, "dpkg-deb")
	dir := build(t, "", runtime.GOARCH)
	number := config.Release() // A test binary records no commit.
	globOne(t, dir, "distcache-"+number+"*-linux-"+runtime.GOARCH+".tar.gz")
	globOne(t, dir, "distcache_"+strings.Replace(number, "-dev", "~dev.20231114221320", 1)+"*.deb")
}

// unpack returns the contents of the regular files in a tar archive, keyed by path.
func unpack(t *testing.T, r io.Reader) map[string][]byte {
	t.Helper()
	files := make(map[string][]byte)
	for in := tar.NewReader(r); ; {
		h, err := in.Next()
		if err == io.EOF {
			return files
		}
		testutil.OK(t, err)
		if h.Typeflag == tar.TypeReg {
			files[h.Name], err = io.ReadAll(in)
			testutil.OK(t, err)
		}
	}
}
