<?php // Flushes a Laravel cache tag of 20,000 entries from another machine: laravel_tag.php PORT PORT
require '/usr/share/php/Illuminate/autoload.php';
use Illuminate\Cache\{RedisStore, Repository};
use Illuminate\Redis\RedisManager;

function check($what, $ok) { if (!$ok) { fwrite(STDERR, "$what\n"); exit(1); } }
function machine($port) {
	$at = ['host' => '127.0.0.1', 'port' => $port, 'database' => 1, 'read_timeout' => 120];
	$redis = new RedisManager(new Illuminate\Container\Container, 'phpredis', ['default' => $at]);
	return [new Repository(new RedisStore($redis, 'app')), $redis->connection()];
}

[$here, $redis] = machine($argv[1]);
[$there] = machine($argv[2]);
$here->tags('other')->put('other', 'text', 3600);
$tag = $here->tags('prices');
$tag->put('page0', 'old price', 3600);
// Laravel waits for two commits per entry. To save time, write the other entries in bulk, with the same key prefix.
[$references] = $redis->keys('*' . $tag->getTags()->getNamespace() . ':standard_ref');
$prefix = substr($redis->smembers($references)[0], 0, -strlen('page0'));
$chunks = array_chunk(array_map(fn($i) => "{$prefix}page$i", range(0, 19999)), 1000);
foreach ($chunks as $keys) {
	$redis->sadd($references, ...$keys);
	$redis->mset(array_fill_keys($keys, serialize('old price')));
}
check('the tag has all entries', $redis->scard($references) === 20000);
check('Laravel finds an entry that was written in bulk', $there->tags('prices')->get('page19999') === 'old price');
$began = microtime(true);
$there->tags('prices')->flush();
printf("invalidated in %.2f s", microtime(true) - $began);
check('the tag was flushed', $here->tags('prices')->get('page19999') === null);
foreach ($chunks as $keys) check('the entries were deleted', $redis->exists(...$keys) === 0);
check('the other tag is left', $here->tags('other')->get('other') === 'text');
