<?php // Symfony's cache with tags and its locks, on two machines: symfony.php PORT PORT
require '/usr/share/php/Symfony/Component/Cache/autoload.php';
require '/usr/share/php/Symfony/Component/Lock/autoload.php';
use Symfony\Component\Cache\Adapter\{RedisAdapter, RedisTagAwareAdapter};
use Symfony\Component\Lock\{LockFactory, Store\RedisStore};

function check($what, $ok) { if (!$ok) { fwrite(STDERR, "$what\n"); exit(1); } }

$one = RedisAdapter::createConnection("redis://127.0.0.1:$argv[1]/2");
$other = RedisAdapter::createConnection("redis://127.0.0.1:$argv[2]/2");
[$here, $there] = [new RedisTagAwareAdapter($one, 'app'), new RedisTagAwareAdapter($other, 'app')];
for ($i = 0; $i < 20; $i++) {
	$item = $here->getItem("k$i")->set("v$i")->tag($i % 2 ? 'odd' : ['even', 'all']);
	check('save', $here->save($item));
}
check('the other machine has it', $there->getItem('k3')->get() === 'v3');
$there->invalidateTags(['odd']);
check('a tag was invalidated', !$here->getItem('k3')->isHit());
check('the other tag was not', $here->getItem('k4')->isHit());

$plain = new RedisAdapter($one, 'plain');
$plain->save($plain->getItem('a')->set(1));
$plain->clear();
check('clear clears', !$plain->getItem('a')->isHit());
check('clear leaves what is not its own', $here->getItem('k4')->isHit());

$lock = (new LockFactory(new RedisStore($one)))->createLock('job', 30);
$second = (new LockFactory(new RedisStore($other)))->createLock('job', 30);
check('the lock is taken', $lock->acquire());
check('only one has the lock', !$second->acquire());
$lock->release();
check('a released lock is free', $second->acquire());
$second->release();
