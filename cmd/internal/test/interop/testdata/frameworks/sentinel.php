<?php
// Writes through Predis's Sentinel client. sentinel_test.go describes the arguments and the output.
declare(strict_types=1);

require 'Predis/Autoloader.php';
Predis\Autoloader::register();

$sentinels = array_map(fn (string $port): string => "tcp://127.0.0.1:$port", array_slice($argv, 2));
$client = new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => 'mymaster',
    'parameters' => ['password' => getenv('REDIS_PASSWORD')]]);
for ($n = 0;; $n++) {
    try {
        $client->sadd($argv[1], [$n]);
        echo "$n\n";
    } catch (Predis\PredisException $e) {
        fwrite(STDERR, $e->getMessage() . "\n");
    }
    usleep(20000);
}
