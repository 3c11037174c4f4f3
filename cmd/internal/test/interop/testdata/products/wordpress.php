<?php
// Sends the commands of WordPress' Redis Object Cache plug-in from two web servers: wordpress.php PORT PORT STEP
declare(strict_types=1);

const POSTS = 30000;
const MENUS = 100;

// Like the plug-in's script, this one declares no keys, gives no COUNT, and keeps its cursor as a Lua number.
const CLEAR_GROUP = <<<'LUA'
    local cursor, deleted = 0, 0
    repeat
        local page = redis.call('SCAN', cursor, 'MATCH', 'wp:menus:*')
        cursor = tonumber(page[1])
        for _, key in ipairs(page[2]) do
            deleted = deleted + redis.call('DEL', key)
        end
    until cursor == 0
    return deleted
    LUA;

function check(string $what, bool $ok): void
{
    if (!$ok) {
        fwrite(STDERR, "not true: $what\n");
        exit(1);
    }
}

function connect(string $port): Redis
{
    $redis = new Redis();
    $redis->connect('127.0.0.1', (int) $port);
    $redis->select(1);
    check('INFO has the version', isset($redis->info()['redis_version']));
    return $redis;
}

function storeGroup(Redis $redis, string $group, int $count): void
{
    foreach (array_chunk(range(1, $count), 1000) as $ids) {
        $pipeline = $redis->pipeline();
        foreach ($ids as $id) {
            $pipeline->set("wp:$group:$id", "item $id");
        }
        check("the $group are stored", !in_array(false, $pipeline->exec(), true));
    }
}

function viewPage(Redis $here, Redis $there): void
{
    for ($id = 1; $id <= 80; $id++) {
        check('a post is cached', $there->get("wp:posts:$id") === "item $id");
    }
    check('MGET has hits and misses', $there->mget(['wp:posts:1', 'wp:posts:0']) === ['item 1', false]);
    check('a new key is added', $here->set('wp:transient:cron', 'here', ['nx', 'ex' => 600]));
    check('it is not added twice', !$there->set('wp:transient:cron', 'there', ['nx', 'ex' => 600]));
    check('it is deleted', $there->del('wp:transient:cron') === 1);
    $here->setex('wp:counts:views', 600, '1');
    check('a counter is shared', $there->incrBy('wp:counts:views', 2) === 3);
    check('a PING is answered', $here->ping() === true);
}

function clearGroup(Redis $here, Redis $there): void
{
    storeGroup($here, 'menus', MENUS);
    check('the group is cleared', $there->eval(CLEAR_GROUP) === MENUS);
    check('its keys are gone', $here->get('wp:menus:1') === false);
    check('other groups stay', $here->dbSize() >= POSTS);
}

function flushCache(Redis $here, Redis $there): void
{
    try {
        $here->flushDb();
        echo 'keys left: ', $there->dbSize();
    } catch (RedisException $refusal) {
        echo $refusal->getMessage();
    }
}

$here = connect($argv[1]);
$there = connect($argv[2]);
match ($argv[3]) {
    'fill' => storeGroup($here, 'posts', POSTS),
    'view' => viewPage($here, $there),
    'clear-group' => clearGroup($here, $there),
    'flush' => flushCache($here, $there),
};
