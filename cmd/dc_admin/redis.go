package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/app/rediscopy"
	"github.com/distcache/distcache/internal/base/textfile"
	"github.com/distcache/distcache/wire"
)

const (
	// evictionDelay is the pause between a copy and its comparison. A cluster that the copy has filled beyond a limit
	// evicts about 50 ms later, and the comparison must see that.
	evictionDelay = time.Second
	// redisProgressInterval is the time between two progress messages of "redis".
	redisProgressInterval = 10 * time.Second
)

type redisOptions struct {
	sourceUser         string
	sourcePasswordFile string
	targetPasswordFile string
}

func (o *redisOptions) addRedisFlags(set *config.Set) {
	set.Group("Flags for redis")
	set.String(&o.sourceUser, "source-user", "NAME", "the name of a Redis user", "the user to log in to SOURCE as")
	set.String(&o.sourcePasswordFile, "source-password-file", "FILE", "the path of a file",
		"the file with the password of SOURCE")
	set.String(&o.targetPasswordFile, "target-password-file", "FILE", "the path of a file",
		"the file with the password of TARGET")
}

func redisCommand() *command {
	return &command{
		name:        "redis",
		operands:    "copy|compare SOURCE TARGET",
		subcommands: []string{"copy", "compare"},
		summary:     "copy the data of a Redis server, or compare both sides",
		about: `SOURCE is the address of Redis or Valkey, and TARGET is the -redis address of a node or proxy. Stop
all writes to both first.

"copy" copies the keys of all databases with their TTLs, and the function libraries. It then compares
both sides, and fails unless they are equal. TARGET must be empty, unless -force is given.
"compare" only compares. With -db, both cover only the listed databases, and no function libraries.
Keys may be secret, so only -with-data shows which keys have failed.

The certificate of a TLS: SOURCE is verified with the system's CAs, and that of TARGET with -certs.`,
		flags: []string{"db", "force", "with-data", "source-user", "source-password-file", "target-password-file"},
		// Redis needs several seconds to dump a very large collection.
		timeout:           changeTimeout,
		timeoutPerRequest: true,
		interrupted:       "The target may be incomplete. The source has not been changed.",
		run:               runRedis,
	}
}

func runRedis(ctx context.Context, c *call) error {
	hasSubcommand := len(c.operands) > 0 && (c.operands[0] == "copy" || c.operands[0] == "compare")
	if !hasSubcommand || len(c.operands) != 3 {
		return config.Usagef(`"redis" takes "copy" or "compare", and then the addresses of the source and the target`)
	}
	if c.sourceUser != "" && c.sourcePasswordFile == "" {
		return config.Usagef("-source-user needs -source-password-file")
	}
	defer c.activity.pause()() // The usual notices are about the admin address, which this command does not use.
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	job, err := c.newRedisJob(ctx)
	if err != nil {
		return err
	}
	if c.operands[0] == "copy" {
		err = c.copyRedis(job)
	} else {
		err = c.compareRedis(job)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// newRedisJob connects to the source and the target. The connections are closed when ctx is done.
func (c *call) newRedisJob(ctx context.Context) (*rediscopy.Job, error) {
	addresses := make([]wire.Address, 2)
	for i, text := range c.operands[1:] {
		var err error
		addresses[i], err = parseRedisAddress(text)
		if err != nil {
			return nil, err
		}
	}
	if addresses[0] == addresses[1] {
		return nil, config.Usagef("the source and the target are the same address")
	}
	if err := c.tls.RequireCerts("TARGET", addresses[1:]); err != nil {
		return nil, err
	}
	addresses[0] = addresses[0].WithTLS(&wire.TLS{Config: &tls.Config{ServerName: addresses[0].Host()}})
	c.tls.ConfigureDialing(addresses[1:])
	source, err := c.dialRedis(ctx, "source", addresses[0], c.sourceUser, c.sourcePasswordFile)
	if err != nil {
		return nil, err
	}
	target, err := c.dialRedis(ctx, "target", addresses[1], "", c.targetPasswordFile)
	if err != nil {
		return nil, err
	}
	job := &rediscopy.Job{Source: source, Target: target}
	if c.given("db") {
		job.Databases = c.db
	}
	return job, nil
}

func parseRedisAddress(text string) (wire.Address, error) {
	if strings.Contains(text, "://") { // The error must not quote a URL, which may contain a password.
		return wire.Address{}, config.Usagef("give HOST:PORT, TLS:HOST:PORT or UNIX:PATH instead of a URL")
	}
	at, err := config.ParseAddress(text)
	if err == nil {
		err = at.CheckDial()
	}
	if err != nil {
		return wire.Address{}, config.Usagef("%w", err)
	}
	return at, nil
}

// dialRedis connects to one side, "source" or "target", and logs in if there is a password file.
func (c *call) dialRedis(ctx context.Context, side string, at wire.Address, user, passwordFile string) (
	*rediscopy.Conn, error) {
	dialCtx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	nc, err := at.Dial(dialCtx)
	if err != nil {
		// Do not wrap err, or a timeout would be explained as one of the admin address.
		return nil, fmt.Errorf("cannot connect to the %s: %v", side, err)
	}
	context.AfterFunc(ctx, func() { nc.Close() })
	conn := rediscopy.NewConn(nc, "the "+side, c.timeout)
	if passwordFile == "" {
		return conn, nil
	}
	password, err := textfile.Secret(passwordFile, "password")
	if errors.Is(err, fs.ErrNotExist) {
		err = errors.New("no such file") // The name is left out, because it may be the password itself.
	}
	if err != nil {
		return nil, fmt.Errorf("-%s-password-file: %w", side, err)
	}
	return conn, conn.Authenticate(user, password)
}

func (c *call) copyRedis(job *rediscopy.Job) error {
	if !c.force {
		err := job.CheckEmpty()
		if errors.Is(err, rediscopy.ErrNotEmpty) {
			return config.Hint(err, "Check the order of the addresses. Then choose empty databases with -db, or give "+
				"-force to replace keys of the same name.")
		}
		if err != nil {
			return redisFailure("nothing was copied", err)
		}
	}
	job.Progress = c.redisProgress("copying")
	report, err := job.Copy()
	if err != nil {
		return redisFailure("the copy is incomplete", err)
	}
	if len(report.Problems) > 0 {
		return c.printRedisReport(report, "the copy is incomplete")
	}
	time.Sleep(evictionDelay)
	return c.compareRedis(job)
}

func (c *call) compareRedis(job *rediscopy.Job) error {
	job.Progress = c.redisProgress("comparing")
	report, err := job.Compare()
	if err != nil {
		return redisFailure("the comparison did not finish", err)
	}
	return c.printRedisReport(report, "the source and the target differ")
}

// redisFailure returns the error for a job that stopped early. It does not wrap err, or a closed connection would be
// explained as one to the admin address.
func redisFailure(outcome string, err error) error {
	return fmt.Errorf("%s: %s", outcome, sanitize(err.Error()))
}

// redisProgress returns a function that prints the number of keys, at most once per redisProgressInterval.
func (c *call) redisProgress(doing string) func(keys int) {
	last := time.Now()
	return func(keys int) {
		if time.Since(last) >= redisProgressInterval {
			last = time.Now()
			fmt.Fprintf(c.stderr, "%s: %s: %d keys so far\n", program, doing, keys)
		}
	}
}

// A redisResult is the JSON output of "redis".
type redisResult struct {
	OK       bool           `json:"ok"`
	Keys     int            `json:"keys"`
	Problems []redisProblem `json:"problems,omitempty"`
}

type redisProblem struct {
	Place    string   `json:"place"`
	Reason   string   `json:"reason"`
	Count    int      `json:"count"`
	Examples []string `json:"examples,omitempty"` // quoted, because keys may be binary
}

// printRedisReport prints report. If the report has problems, it returns an error with the text failure.
func (c *call) printRedisReport(report rediscopy.Report, failure string) error {
	result := redisResult{OK: len(report.Problems) == 0, Keys: report.Keys}
	for _, p := range report.Problems {
		problem := redisProblem{Place: p.Place, Reason: sanitize(p.Reason), Count: p.Count}
		if c.withData {
			for _, key := range p.Examples {
				problem.Examples = append(problem.Examples, strconv.Quote(key))
			}
		}
		result.Problems = append(result.Problems, problem)
	}
	if err := c.printRedisResult(result); err != nil || result.OK {
		return err
	}
	return config.Hint(errors.New(failure), "-with-data shows the first keys of each problem. from-redis.md lists "+
		"the causes, such as eviction at the cluster's limit.")
}

func (c *call) printRedisResult(result redisResult) error {
	if c.json {
		return c.printJSON(result)
	}
	if result.OK {
		return c.printSuccess("The source and the target are equal. Keys compared: %d.", result.Keys)
	}
	var text strings.Builder
	for _, p := range result.Problems {
		fmt.Fprintf(&text, "%s: %d failed: %s\n", p.Place, p.Count, p.Reason)
		for _, key := range p.Examples {
			fmt.Fprintf(&text, "    %s\n", key)
		}
	}
	_, err := fmt.Fprint(c.out, text.String())
	return err
}
