package script_test

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp/internal/lua"
	"github.com/distcache/distcache/wire/resp/internal/script"
)

// FuzzDecoders checks that scripts can decode arbitrary bytes as RESP, JSON, MessagePack and struct data, and encode
// the results again, without crashing the interpreter.
func FuzzDecoders(f *testing.F) {
	for _, data := range []string{
		`{"a": [1, -2.5e3, true, null, "\u00e9\ud83d\ude00"]}`, "\x83\xa1a\x01\xa1b\x92\xc0\xc3\xcb",
		"*2\r\n$1\r\na\r\n%1\r\n+b\r\n~1\r\n,1.5\r\n",
		"=8\r\ntxt:abcd\r\n", "|1\r\n+a\r\n+b\r\n(123\r\n", "$9\r\na\r\n",
	} {
		f.Add([]byte(data), ">!4I2bc0s i8 f d")
	}
	r := script.New("7.0.15", 64<<20)
	r.SetLimits(lua.Limits{Steps: 100_000, Memory: 8 << 20})
	s, err := r.CompileScript([]byte(`redis.setresp(3)
		local all = {redis.pcall('x')}
		for _, read in ipairs({cjson.decode, cmsgpack.unpack, function(s) return struct.unpack(ARGV[2], s) end}) do
			all[#all+1] = {pcall(read, ARGV[1])}
		end
		pcall(struct.pack, ARGV[2], ARGV[1], 1, 2, 3)
		pcall(string.format, ARGV[2], ARGV[1], 1, 2, 3)
		all[#all+1], all[#all+2] = pcall(cjson.encode, all), pcall(cmsgpack.pack, all)
		return all`))
	testutil.OK(f, err)
	f.Fuzz(func(t *testing.T, data []byte, format string) {
		_, err := r.Run(t.Context(), s, &script.Call{Args: [][]byte{data, []byte(format)}, RESP3: len(data)%2 == 0,
			Do: func([][]byte, bool) ([]byte, error) { return data, nil }}, nil)
		if err != nil && !errors.Is(err, lua.ErrSteps) && !errors.Is(err, lua.ErrMemory) {
			t.Error(err)
		}
	})
}
