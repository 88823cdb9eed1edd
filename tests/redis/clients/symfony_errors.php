<?php
// Tests that each call of Symfony's Lock component raises an exception while the cluster has no leader.
// Usage: symfony_errors.php SOCKET Predis|phpredis
require 'Symfony/Component/Lock/autoload.php';

use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

if ($argv[2] === 'Predis') {
    require 'Predis/autoload.php';
    // Symfony creates its client with this option when it gets a redis:// address.
    $redis = new Predis\Client(['scheme' => 'unix', 'path' => $argv[1]], ['exceptions' => false]);
} else {
    $redis = new Redis();
    $redis->connect($argv[1]);
    $redis->setOption(Redis::OPT_READ_TIMEOUT, 3); // phpredis 5 may notice a closed connection only at its read timeout.
}
$locks = new LockFactory(new RedisStore($redis));
$calls = [
    'acquire' => fn () => $locks->createLock('job', 30, false)->acquire(),
    'acquireRead' => fn () => $locks->createLock('job', null, false)->acquireRead(),
    'refresh' => fn () => $locks->createLock('job', 30, false)->refresh(),
    'isAcquired' => fn () => $locks->createLock('job', 30, false)->isAcquired(),
];
$status = 0;
foreach ($calls as $name => $call) {
    try {
        fwrite(STDERR, "$name has returned " . var_export($call(), true) . "\n");
        $status = 1;
    } catch (Exception $exception) {
    }
}
exit($status);
