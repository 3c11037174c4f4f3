package interop

import (
	"bufio"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

const nchanModule = "/usr/lib/nginx/modules/ngx_nchan_module.so"

// nchanConf is a configuration template for nginx with Nchan. Its timeouts are long for the sake of busy machines.
const nchanConf = `
load_module ` + nchanModule + `;
daemon off;
pid %[1]s/pid;
error_log stderr notice;
events {}
http {
	access_log off;
	client_body_temp_path %[1]s/body;
	proxy_temp_path %[1]s/proxy;
	fastcgi_temp_path %[1]s/fastcgi;
	uwsgi_temp_path %[1]s/uwsgi;
	scgi_temp_path %[1]s/scgi;
	upstream distcache {
		nchan_redis_server redis://%[3]s/2;
		nchan_redis_command_timeout 60s;
	}
	server {
		listen %[2]s;
		nchan_message_buffer_length 100;
		location = /publish {
			nchan_publisher;
			nchan_channel_id $arg_channel;
			nchan_redis_pass distcache;
		}
		location = /subscribe {
			nchan_subscriber;
			nchan_channel_id $arg_channel;
			nchan_redis_pass distcache;
		}
	}
}
`

// TestNchan publishes messages at one nginx, and receives them at another. Each message must arrive once and in order,
// on one connection, although the leader is killed. An nginx that starts afterwards must find all of them.
func TestNchan(t *testing.T) {
	needs(t, "nginx", nchanModule)
	t.Parallel()
	const messages = 20
	cluster := newProductCluster(t)
	publisher := startNchan(t, cluster.places[0])
	testutil.OK(t, publisher.publish("news", 0))
	live := startNchan(t, cluster.places[1]).subscribe(t, "news")
	expectEvent(t, live, 0)
	for i := 1; i < messages; i++ {
		if i == messages/2 {
			cluster.waitForLeader(t).Kill()
		}
		testutil.OK(t, publisher.publish("news", i))
		expectEvent(t, live, i)
	}
	history := startNchan(t, cluster.places[1]).subscribe(t, "news")
	for i := range messages {
		expectEvent(t, history, i)
	}
}

// An nchanSite is a running nginx with Nchan.
type nchanSite struct {
	url     string
	browser *http.Client
}

// startNchan starts nginx, and waits until Nchan has connected to the store.
func startNchan(t *testing.T, at endpoints) nchanSite {
	nginx := configured(t, "nginx", []string{"nginx", "-e", "stderr", "-c"}, func(dir, listen string) string {
		return fmt.Sprintf(nchanConf, dir, listen, at.redis)
	})
	site := nchanSite{url: startWebServer(t, nginx), browser: &http.Client{Timeout: testutil.Timeout}}
	testutil.Until(t, func() error { return site.publish("probe", 0) })
	return site
}

func (s nchanSite) publish(channel string, number int) error {
	message := strings.NewReader(strconv.Itoa(number))
	response, err := s.browser.Post(s.url+"/publish?channel="+channel, "text/plain", message)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated && response.StatusCode != http.StatusAccepted {
		return fmt.Errorf("publishing message %d: %s", number, response.Status)
	}
	return nil
}

// subscribe returns the lines of a stream of server-sent events, which starts with the channel's oldest message.
func (s nchanSite) subscribe(t *testing.T, channel string) *bufio.Scanner {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/subscribe?channel="+channel, nil)
	testutil.OK(t, err)
	request.Header.Set("Accept", "text/event-stream")
	response, err := s.browser.Do(request)
	testutil.OK(t, err)
	t.Cleanup(func() { response.Body.Close() })
	return bufio.NewScanner(response.Body)
}

// expectEvent checks that the next server-sent event is the message with the given number.
func expectEvent(t *testing.T, lines *bufio.Scanner, number int) {
	t.Helper()
	for lines.Scan() {
		message, isMessage := strings.CutPrefix(lines.Text(), "data: ")
		if !isMessage {
			continue
		}
		if message != strconv.Itoa(number) {
			t.Fatalf("received message %s, want %d", message, number)
		}
		return
	}
	t.Fatalf("the subscription ended before message %d: %v", number, lines.Err())
}
