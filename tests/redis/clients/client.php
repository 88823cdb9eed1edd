<?php
// Tests phpredis with strings, expiry, transactions and scans.
[, $path, $name] = $argv;
// If the connection closes just after a request was sent, phpredis reconnects and waits for the reply without sending the request again.
// That wait must end well before the test's deadline, for which PHP's default of 60 seconds is too long.
ini_set('default_socket_timeout', '20');
$redis = new Redis();
$redis->connect($path);

function same($actual, $expected) {
	if ($actual !== $expected) {
		fwrite(STDERR, var_export($actual, true) . ' instead of ' . var_export($expected, true) . "\n");
		exit(1);
	}
}

same($redis->set("$name/a", "\0\xff\r\n", ['nx', 'ex' => 600]), true);
same($redis->set("$name/a", 'x', ['nx']), false);
same($redis->get("$name/a"), "\0\xff\r\n");
same($redis->ttl("$name/a") > 500, true);
same($redis->setex("$name/a", 300, 'y'), true);
same($redis->mget(["$name/a", "$name/none"]), ['y', false]);
same($redis->multi()->incr("$name/n")->incrBy("$name/n", 4)->expire("$name/n", 600)->exec(), [1, 5, true]);
$redis->watch("$name/n");
same($redis->multi()->get("$name/n")->del("$name/n")->exec(), ['5', 1]);
$redis->mset(array_fill_keys(array_map(fn($k) => "$name/scan/$k", range(1, 50)), '1'));
$redis->setOption(Redis::OPT_SCAN, Redis::SCAN_RETRY);
$found = [];
for ($cursor = null; $keys = $redis->scan($cursor, "$name/scan/*");) {
	$found = array_merge($found, $keys);
}
same(count(array_unique($found)), 50);
same($redis->del($found), 50);

$last = 0;
while (true) {
	try {
		if ($redis->exists('stop')) {
			break;
		}
		$last++;
		same($redis->incr("count/$name"), $last);
		echo "$last\n";
	} catch (RedisException $error) {
		$redis->connect($path);
		$last = (int)$redis->get("count/$name");
		echo "again at $last: {$error->getMessage()}\n";
	}
}
