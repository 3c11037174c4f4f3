<?php
// A PHP site with persistent connections to the Redis port $REDIS_PORT. sites_test.go describes its pages.
declare(strict_types=1);

const DATABASE = 2;

function cached(int $port): string
{
    try {
        $redis = new Redis();
        $redis->pconnect('127.0.0.1', $port);
        $redis->select(DATABASE);
        // Drupal and Magento keep their cache entries in hashes.
        $redis->hSet('fragment', 'data', $redis->hGet('fragment', 'data') ?: 'html');
        return $redis->setex('seen', 60, '1') ? 'ok' : 'uncached';
    } catch (RedisException) {
        return 'uncached';
    }
}

function session(int $port): string
{
    $path = "tcp://127.0.0.1:$port?persistent=1&database=" . DATABASE;
    if (ini_get('redis.session.locking_enabled')) {
        require 'start_session.php';
    } elseif (!session_start(['save_handler' => 'redis', 'save_path' => $path])) {
        return 'no session';
    }
    $_SESSION['user'] = 'visitor';
    return 'ok';
}

$port = (int) getenv('REDIS_PORT');
echo match ($_GET['page']) {
    'plain' => 'ok',
    'cached' => cached($port),
    'session' => session($port),
};
