package interop

import (
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// newProductCluster starts three nodes and two proxies for the test of a whole product. As in production, FLUSHDB is
// refused. The timeout is long, because an election can take long on a busy machine.
func newProductCluster(t *testing.T) *testCluster {
	t.Helper()
	return newTestCluster(t, 3, 2, "-timeout", "60s", "-allow-flush=false")
}

// productFile returns the absolute path of a file in testdata/products.
func productFile(name string) string {
	return testutil.SourcePath(filepath.Join("cmd/internal/test/interop/testdata/products", name))
}

// startWebServer runs server until the test ends, and returns its URL once it listens.
func startWebServer(t *testing.T, server instance) string {
	t.Helper()
	testutil.OK(t, server.Start())
	t.Cleanup(func() { instanceGroup{&server}.stop(t) })
	testutil.Until(t, func() error {
		testutil.OK(t, server.Died())
		conn, err := net.Dial("tcp", server.at)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return "http://" + server.at
}

// readBody returns the body of response, and closes it.
func readBody(t *testing.T, response *http.Response) string {
	t.Helper()
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	testutil.OK(t, err)
	return string(body)
}
