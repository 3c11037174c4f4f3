package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// packages maps each program or file that the tests need to the Debian package that provides it.
var packages = map[string]string{
	"apache2":                                "apache2",
	"dnsdist":                                "dnsdist",
	"dumpcap":                                "wireshark-common",
	"h2o":                                    "h2o",
	"haproxy":                                "haproxy",
	"lighttpd":                               "lighttpd",
	"memcached":                              "memcached",
	"memccapable":                            "libmemcached-tools",
	"nghttpx":                                "nghttp2-proxy",
	"nginx":                                  "nginx-light",
	"openssl":                                "openssl",
	"php":                                    "php-cli",
	"proftpd":                                "proftpd-core",
	"redis-benchmark":                        "redis-tools",
	"redis-cli":                              "redis-tools",
	"redis-server":                           "redis-server",
	"stunnel":                                "stunnel4",
	"tshark":                                 "tshark",
	"/usr/bin/python3":                       "python3",
	"/usr/bin/ruby":                          "ruby",
	"/usr/lib/lighttpd/mod_openssl.so":       "lighttpd-mod-openssl",
	"/usr/lib/postfix/sbin/master":           "postfix",
	"/usr/lib/proftpd/mod_tls_redis.so":      "proftpd-mod-crypto",
	"/usr/share/doc/php-memcached":           "php-memcached",
	"/usr/share/doc/php-redis":               "php-redis",
	"/usr/share/doc/python3-pymemcache":      "python3-pymemcache",
	"/usr/share/doc/python3-redis":           "python3-redis",
	"/usr/share/php/Illuminate/Redis":        "php-laravel-framework",
	"/usr/share/php/Symfony/Component/Cache": "php-symfony-cache",
	"/usr/share/php/Symfony/Component/Lock":  "php-symfony-lock",
	"/usr/share/doc/python3-celery":          "python3-celery",
	"/usr/share/doc/ruby-actioncable":        "ruby-actioncable",
	"/usr/share/doc/python3-django-redis":    "python3-django-redis",
	"/usr/share/doc/python3-flask-limiter":   "python3-flask-limiter",
	"/usr/share/doc/ruby-activesupport":      "ruby-activesupport",
	"/usr/share/doc/ruby-dalli":              "ruby-dalli",
	"/usr/share/doc/ruby-sidekiq":            "ruby-sidekiq",
	"/usr/share/doc/ruby-redis":              "ruby-redis",
}

// install installs missing packages when running as root on Debian. Tests skip any program that is still missing.
func install() {
	var missing []string
	for file, name := range packages {
		if !isInstalled(file) {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 || os.Geteuid() != 0 || !exists("/etc/debian_version") {
		return
	}
	slices.Sort(missing)
	fmt.Println("installing", missing)
	args := append([]string{"install.sh"}, slices.Compact(missing)...)
	if out, err := exec.Command("sh", args...).CombinedOutput(); err != nil {
		fmt.Printf("some packages could not be installed: %v\n%s\n", err, out[max(0, len(out)-2000):])
	}
}

// build compiles the Go helper programs that the tests run. A helper that fails to build, for example because its
// modules cannot be downloaded, is left out.
func build() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var all sync.WaitGroup
	for dir, args := range map[string][]string{
		testutil.SourcePath("loadtest/peers/clients"): {"build", "-o", goClients(), "."},
		"testdata/rueidis":                            {"build", "-o", rueidisProgram(), "."},
		"testdata/server":                             {"build", "-o", goServer(), "."},
	} {
		all.Go(func() {
			cmd := exec.CommandContext(ctx, "go", args...)
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				fmt.Printf("%s: go %v: %v\n%s\n", dir, args, err, out[max(0, len(out)-500):])
			}
		})
	}
	all.Wait()
}

// needs skips the test unless it runs under "make interop" and all the given programs or files are installed.
func needs(t *testing.T, files ...string) {
	t.Helper()
	if !enabled {
		t.Skip("run \"make interop\" to enable this test")
	}
	for _, f := range files {
		if isInstalled(f) {
			continue
		}
		if packages[f] == "" {
			t.Skipf("%s is missing", f)
		}
		t.Skipf("%s is missing; Debian has it in the package %s", f, packages[f])
	}
}

func isInstalled(file string) bool {
	_, err := exec.LookPath(file)
	return err == nil || exists(file)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
