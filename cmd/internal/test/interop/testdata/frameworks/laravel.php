<?php // Laravel's cache with tags, locks and rate limits, on two machines: laravel.php PORT PORT
require '/usr/share/php/Illuminate/autoload.php';
use Illuminate\Cache\{RateLimiter, RedisStore, Repository};
use Illuminate\Redis\RedisManager;

function check($what, $ok) { if (!$ok) { fwrite(STDERR, "$what\n"); exit(1); } }
function machine($port) { // sessions are in database 0 and the cache is in 1, as in a new application
	$at = fn($db) => ['host' => '127.0.0.1', 'port' => $port, 'database' => $db];
	$redis = new RedisManager(new Illuminate\Container\Container, 'phpredis', ['default' => $at(0), 'cache' => $at(1)]);
	return [new Repository(new RedisStore($redis, 'app:', 'cache')), $redis->connection('default')];
}

[$here, $sessions] = machine($argv[1]);
[$there, $others] = machine($argv[2]);
$here->put('list', [1, 2], 60);
check('the other machine has it', $there->get('list') === [1, 2]);
$here->tags(['users', 'pages'])->put('page', 'text', 60);
check('a tagged value', $there->tags(['users', 'pages'])->get('page') === 'text');
$there->tags('users')->flush();
check('a tag was flushed', $here->tags(['users', 'pages'])->get('page') === null);

[$lock, $second] = [$here->lock('job', 10), $there->lock('job', 10)];
check('the lock is taken', $lock->get());
check('only one has the lock', !$second->get());
$lock->release();
check('a released lock is free', $second->get());
$second->release();

$let = 0;
$limits = [new RateLimiter($here), new RateLimiter($there)];
$limits[0]->clear('login');
for ($i = 0; $i < 50; $i++) {
	if (!$limits[$i % 2]->tooManyAttempts('login', 5)) {
		$let++;
		$limits[$i % 2]->hit('login', 60);
	}
}
check("5 of 50 logins a minute, not $let", $let === 5);

try {
	$here->increment(str_repeat('k', 5000));
	check('a refusal throws an exception', false);
} catch (RedisException $e) {
	check($e->getMessage(), str_starts_with($e->getMessage(), 'LIMIT '));
}

$sessions->set('session', 'user');
$here->flush();
check('flushing the cache empties it', $there->get('list') === null);
check('flushing the cache leaves the sessions', $others->get('session') === 'user');
