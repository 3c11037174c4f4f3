package resp_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/wire/resp"
)

// BenchmarkServer measures common commands from a single client, without pipelining and with pipelines of 100 commands.
func BenchmarkServer(b *testing.B) {
	value := strings.Repeat("v", 200)
	key := "PHPREDIS_SESSION:" + strings.Repeat("0", 32)
	hash, fields := []string{"HSET", "hash"}, "*20\r\n"
	for i := range 10 {
		field, of := fmt.Sprint("field", i), strings.Repeat("v", 15)
		hash = append(hash, field, of)
		fields += fmt.Sprintf("$%d\r\n%s\r\n$%d\r\n%s\r\n", len(field), field, len(of), of)
	}
	for _, c := range []struct {
		name, request string
		answer        int
	}{
		{"hgetall", command("HGETALL", "hash"), len(fields)},
		{"set", command("SETEX", key, "1440", value), len("+OK\r\n")},
		{"get", command("GET", key), len("$200\r\n" + value + "\r\n")},
		{"incr", command("INCR", "n"), len(":1\r\n")},
	} {
		for _, depth := range []int{1, 100} {
			b.Run(fmt.Sprintf("%s/%d", c.name, depth), func(b *testing.B) {
				_, addr := start(b, resp.Config{})
				p := fronttest.Dial(b, addr)
				p.Send(command("SET", key, value) + command("SET", "n", "1000000000") + command(hash...))
				p.Want("+OK\r\n+OK\r\n:10\r\n")
				answer := c.answer
				if c.name == "incr" {
					answer += len("000000000")
				}
				p = fronttest.Dial(b, addr)
				requests, answers := []byte(strings.Repeat(c.request, depth)), make([]byte, answer*depth)
				b.ReportAllocs()
				for n := 0; n < b.N; n += depth {
					if _, err := p.Write(requests); err != nil {
						b.Fatal(err)
					}
					if _, err := io.ReadFull(p, answers); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
