<?php
// Tests Symfony's Lock component, which sends only Lua scripts. Usage: symfony_lock.php SOCKET
require '/usr/share/php/Symfony/Component/Lock/autoload.php';

use Symfony\Component\Lock\Exception\LockAcquiringException;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

function check(bool $holds, string $what): void
{
    if (!$holds) {
        fwrite(STDERR, "$what\n");
        exit(1);
    }
}

$redis = new Redis();
$redis->connect($argv[1]);
$locks = new LockFactory(new RedisStore($redis));
$mine = $locks->createLock('job', 30);
$other = $locks->createLock('job', 30);
check($mine->acquire() && $mine->isAcquired(), 'a free lock was not acquired');
check(!$other->acquire() && !$other->isAcquired(), 'a lock was acquired twice');
$mine->refresh(60);
check($redis->pttl('job') > 30000, 'the lock was not refreshed');
$other->release();
check($mine->isAcquired(), 'a lock was released by somebody else');
$mine->release();
check($other->acquire(), 'a released lock was not acquired');
$other->release();
// The bridge closes the connection now, which phpredis 5 may notice only at its read timeout.
$redis->setOption(Redis::OPT_READ_TIMEOUT, 1);
try {
    $locks->createLock('shared', 30)->acquireRead();
    check(false, 'a shared lock was acquired: all are exclusive here');
} catch (LockAcquiringException $exception) {
}
