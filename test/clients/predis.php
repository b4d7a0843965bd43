<?php
// Writes one key after the other through Predis, and prints the outcome of each write.
// Usage: predis.php MASTER PREFIX HOST:PORT...
error_reporting(E_ALL & ~E_DEPRECATED);
require 'Predis/Autoloader.php';
Predis\Autoloader::register();

[, $name, $prefix] = $argv;
$sentinels = array_map(fn ($address) => "tcp://$address?timeout=5", array_slice($argv, 3));
$client = null;
for ($n = 1; ; $n++) {
    $outcome = ['n' => $n];
    try {
        $client ??= new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => $name]);
        $client->set("$prefix:$n", $n);
    } catch (Predis\PredisException $e) {
        $outcome['error'] = get_class($e) . ': ' . $e->getMessage();
        $client = null; // An exception ends a web request, and the next request has a new client.
    }
    $outcome['at'] = microtime(true);
    fwrite(STDOUT, json_encode($outcome) . "\n");
    usleep(5000);
}
