<?php // Batch operations of php-redis, Predis, Laravel and php-memcached: client.php LIBRARY PORT DB
// batch_client_test.go describes the input and output.

/** Returns the value of each of the keys, indexed by key. */
function own_values(array $keys): array {
	return array_combine($keys, array_map(fn(string $key): string => DB . ":$key", $keys));
}

/** Returns the result of a read. A library reports a miss as null or false. */
function found(array $values): array {
	return ['values' => array_map(fn(mixed $value): string => (string) $value, $values)];
}

/** Returns the result of a write that has one reply per key. */
function stored(array $keys, array $replies): array {
	$succeeded = array_filter($replies, fn(mixed $reply): bool => $reply === true || "$reply" === 'OK');
	return ['stored' => array_values(array_intersect_key($keys, $succeeded))];
}

/** Returns the result of a write that has one result for all keys. */
function stored_if(bool $succeeded, array $keys): array {
	return ['stored' => $succeeded ? $keys : []];
}

/** Adds a SET for each key to a pipeline or transaction. */
function with_sets(object $batch, array $keys): object {
	foreach (own_values($keys) as $key => $value) $batch->set($key, $value);
	return $batch;
}

function get_each(object $client): Closure {
	return fn(array $keys): array => found(array_map(fn(string $key): mixed => $client->get($key), $keys));
}

function php_redis(): array {
	$client = new Redis;
	$client->connect('127.0.0.1', PORT);
	$client->select(DB);
	$script = "for i, key in ipairs(KEYS) do redis.call('set', key, ARGV[i]) end return 1";
	$pipelined = function (array $keys, int $padding) use ($client): array {
		with_sets($client->pipeline()->multi(), $keys)->set('padding', str_repeat('p', $padding))->exec()->exec();
		return ['stored' => $keys];
	};
	return [
		'get' => get_each($client),
		'multi-get' => fn(array $keys): array => found($client->mget($keys) ?: []),
		'pipeline' => fn(array $keys): array => stored($keys, with_sets($client->pipeline(), $keys)->exec()),
		'transaction' => function (array $keys) use ($client): array {
			with_sets($client->multi(), $keys)->exec();
			return ['stored' => $keys]; // Applications such as Laravel notice only an exception.
		},
		'oversized-transaction' => function (array $keys) use ($client): array {
			with_sets($client->multi()->set('large', str_repeat('v', 5 << 20)), $keys)->exec();
			return ['stored' => $keys];
		},
		'pipelined-transaction' => fn(array $keys): array => $pipelined($keys, 1),
		'padded-transactions' => function (array $keys) use ($client, $pipelined): array {
			// With some of these sizes, one of the server's reads ends in front of EXEC, or within it.
			foreach ([...range(3700, 4100), 5 << 20] as $size) {
				try {
					$client->close(); // The server enlarges the read buffer of a connection that has filled it.
					$client->connect('127.0.0.1', PORT);
					$client->select(DB);
					return $pipelined($keys, $size);
				} catch (RedisException $error) {
					$errors[strtok($error->getMessage(), ' ')] = true;
					if ($client->get('login0') !== DB . ':login0') return ['error' => "wrong value after size $size"];
				}
			}
			return ['error' => implode(' ', array_keys($errors))];
		},
		'scan' => function (array $keys) use ($client): array {
			[$cursor, $seen] = [null, []];
			while (($step = $client->scan($cursor, null, 1000)) !== false) $seen += own_values($step);
			return found(array_map(fn(string $key): ?string => $seen[$key] ?? null, $keys));
		},
		'script' => function (array $keys) use ($client, $script): array {
			$arguments = [...$keys, ...array_values(own_values($keys))];
			return stored_if($client->eval($script, $arguments, count($keys)) === 1, $keys);
		},
	];
}

function predis(): array {
	require 'Predis/autoload.php';
	$client = new Predis\Client(['host' => '127.0.0.1', 'port' => PORT, 'database' => DB]);
	return [
		'get' => get_each($client),
		'multi-get' => fn(array $keys): array => found($client->mget($keys)),
		'pipeline' => fn(array $keys): array => stored($keys, with_sets($client->pipeline(), $keys)->execute()),
		'transaction' => fn(array $keys): array => stored($keys, with_sets($client->transaction(), $keys)->execute()),
		'pipelined-transaction' => fn(array $keys): array =>
			stored($keys, with_sets($client->pipeline(['atomic' => true]), $keys)->execute()),
	];
}

function laravel(string $redis_client): array {
	require 'Predis/autoload.php';
	foreach (['Redis', 'Cache', 'Queue', 'Events'] as $part) require "Illuminate/$part/autoload.php";
	$connections = ['default' => ['host' => '127.0.0.1', 'port' => PORT, 'database' => DB]];
	$redis = new Illuminate\Redis\RedisManager(null, $redis_client, $connections);
	$cache = new Illuminate\Cache\RedisStore($redis);
	$queue = new Illuminate\Queue\RedisQueue($redis);
	$queue->setContainer(new Illuminate\Container\Container);
	return [
		'get' => get_each($redis),
		'multi-set' => fn(array $keys): array => stored_if($cache->putMany(own_values($keys), 3600), $keys),
		'enqueue' => function (array $keys) use ($queue): array {
			$queue->bulk(array_values(own_values($keys))); // It reports a failure only by throwing.
			return ['stored' => $keys];
		},
	];
}

function php_memcached(bool $binary): array {
	$client = new Memcached;
	$client->setOption(Memcached::OPT_BINARY_PROTOCOL, $binary);
	$client->setOption(Memcached::OPT_POLL_TIMEOUT, 30000); // The manual requires a timeout above the proxy's.
	$client->addServer('127.0.0.1', PORT);
	return [
		'get' => get_each($client),
		'multi-get' => function (array $keys) use ($client): array {
			$values = $client->getMulti($keys) ?: [];
			return found(array_map(fn(string $key): mixed => $values[$key] ?? null, $keys));
		},
		'checked-get' => function (array $keys) use ($client): array {
			$values = $client->getMulti($keys) ?: [];
			if (!in_array($client->getResultCode(), [Memcached::RES_SUCCESS, Memcached::RES_NOTFOUND])) {
				throw new RuntimeException($client->getResultMessage());
			}
			return found(array_map(fn(string $key): mixed => $values[$key] ?? null, $keys));
		},
		'multi-set' => fn(array $keys): array => stored_if($client->setMulti(own_values($keys)), $keys),
	];
}

define('PORT', (int) $argv[2]);
define('DB', (int) $argv[3]);
$operations = match ($argv[1]) {
	'php-redis' => php_redis(),
	'predis' => predis(),
	'laravel-phpredis' => laravel('phpredis'),
	'laravel-predis' => laravel('predis'),
	'php-memcached-text' => php_memcached(binary: false),
	'php-memcached-binary' => php_memcached(binary: true),
};
while ($line = fgets(STDIN)) {
	$keys = explode(' ', trim($line));
	$operation = $operations[array_shift($keys)];
	try {
		$result = $operation($keys);
	} catch (Throwable $error) { // Predis 1 throws a TypeError if a pipelined EXEC fails.
		$result = ['error' => get_class($error) . ': ' . $error->getMessage()];
	}
	echo json_encode($result), "\n";
}
