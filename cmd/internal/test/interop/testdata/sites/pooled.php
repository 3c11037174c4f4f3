<?php
// The page of a site that shares its workers, and so its persistent connections, with other sites.
// shared_pool_test.go describes its parameters. It carries on after every error, as a careless site would.
declare(strict_types=1);

require 'Illuminate/autoload.php';

ini_set('display_errors', '0');
['client' => $client, 'password' => $password, 'value' => $value] = $_GET;
$port = (int) getenv('REDIS_PORT');

// attempt returns the result of $step, or null if it throws.
function attempt(callable $step): mixed
{
    try {
        return $step();
    } catch (Throwable) {
        return null;
    }
}

// useKey replaces the value of a key, and returns what the site has seen.
function useKey(object $redis, string $value): array
{
    $seen = [
        'id' => attempt(fn() => $redis->rawCommand('CLIENT', 'ID')),
        'user' => attempt(fn() => $redis->rawCommand('ACL', 'WHOAMI')),
        'read' => attempt(fn() => $redis->get('cart')),
    ];
    attempt(fn() => $redis->set('cart', $value));
    if (isset($_GET['watch'])) {
        attempt(fn() => $redis->watch('cart'));
    }
    return $seen;
}

switch ($client) {
case 'pconnect':
    $redis = new Redis();
    attempt(fn() => $redis->pconnect('tls://localhost', $port));
    attempt(fn() => $redis->auth($password));
    attempt(fn() => $redis->select(1));
    $seen = useKey($redis, $value);
    break;
case 'Laravel':
    $settings = ['host' => 'tls://localhost', 'port' => $port, 'password' => $password, 'database' => 1,
        'persistent' => true];
    $manager = new Illuminate\Redis\RedisManager(new Illuminate\Container\Container(), 'phpredis',
        ['default' => $settings]);
    $seen = attempt(fn() => useKey($manager->connection(), $value)) ?? [];
    break;
case 'session':
    ini_set('session.save_handler', 'redis');
    ini_set('session.save_path', "tls://localhost:$port?auth=$password&database=1&persistent=1");
    session_id('cart');
    attempt(fn() => session_start());
    $seen = ['read' => $_SESSION['cart'] ?? null];
    $_SESSION['cart'] = $value;
    attempt(fn() => session_write_close());
    break;
}
echo json_encode((object) array_filter($seen));
