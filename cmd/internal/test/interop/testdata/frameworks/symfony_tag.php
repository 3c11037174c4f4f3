<?php // Invalidates a Symfony cache tag of 20,000 entries from another machine: symfony_tag.php PORT PORT
require '/usr/share/php/Symfony/Component/Cache/autoload.php';
use Symfony\Component\Cache\Adapter\{RedisAdapter, RedisTagAwareAdapter};

function check($what, $ok) { if (!$ok) { fwrite(STDERR, "$what\n"); exit(1); } }
function machine($port) {
	return new RedisTagAwareAdapter(RedisAdapter::createConnection("redis://127.0.0.1:$port/2?read_timeout=120"), 'app');
}
function hits($cache, $chunks) {
	$hits = 0;
	foreach ($chunks as $keys) foreach ($cache->getItems($keys) as $item) $hits += $item->isHit();
	return $hits;
}

[$here, $there] = [machine($argv[1]), machine($argv[2])];
$chunks = array_chunk(array_map(fn($i) => "page$i", range(1, 20000)), 1000);
foreach ($chunks as $keys) {
	foreach ($here->getItems($keys) as $item) $here->saveDeferred($item->set('old price')->tag('prices'));
	check('commit', $here->commit());
}
check('save', $here->save($here->getItem('other')->set('text')->tag('other')));
check('all entries are cached', hits($there, $chunks) === 20000);
$began = microtime(true);
check('invalidateTags', $there->invalidateTags(['prices']));
printf("invalidated in %.2f s", microtime(true) - $began);
check('no entry of the tag is left', hits($here, $chunks) === 0);
check('the other tag is left', $here->getItem('other')->isHit());
