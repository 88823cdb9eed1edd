<?php
// A Laravel site with phpredis. Its argument is the text of .env. The configuration has the defaults of a new project, whose files Debian does not ship.
error_reporting(E_ALL & ~E_DEPRECATED);
require 'Illuminate/autoload.php';

use Illuminate\Support\Facades\Cache;
use Illuminate\Support\Facades\Facade;

$env = Dotenv\Dotenv::parse($argv[1]);
$app = new Illuminate\Foundation\Application(sys_get_temp_dir());
$app['env'] = 'production';
$app['config'] = new Illuminate\Config\Repository();
$app['config']->set([
    'database.redis.client' => 'phpredis',
    'database.redis.options.prefix' => 'shop_database_',
    'database.redis.default' => ['url' => $env['REDIS_URL'], 'host' => '127.0.0.1', 'port' => '6379', 'database' => '0'],
    'database.redis.cache' => ['url' => $env['REDIS_URL'], 'host' => '127.0.0.1', 'port' => '6379', 'database' => '1'],
    'cache.default' => $env['CACHE_STORE'],
    'cache.prefix' => 'shop_cache_',
    'cache.stores.redis' => ['driver' => 'redis', 'connection' => 'cache', 'lock_connection' => 'default'],
    'session' => ['driver' => $env['SESSION_DRIVER'], 'lifetime' => 120, 'cookie' => 'shop_session'],
]);
$app->register(Illuminate\Redis\RedisServiceProvider::class);
$app->register(Illuminate\Cache\CacheServiceProvider::class);
Facade::setFacadeApplication($app);

// Each HTTP request has its own session object, so this function does not reuse one either.
function start_session(?string $id)
{
    $session = (new Illuminate\Session\SessionManager(app()))->driver();
    $session->setId($id);
    $session->start();
    return $session;
}

$locks = new ArrayObject();
$actions = [
    'log_in' => function ($user) {
        $session = start_session(null);
        $session->put('user', $user);
        $session->save();
        return $session->getId();
    },
    'user' => fn($id) => start_session($id)->get('user'),
    'log_out' => fn($id) => start_session($id)->invalidate(),
    'lock' => fn($name) => ($locks[$name] = Cache::lock($name, 600))->get(),
    'unlock' => fn($name) => $locks[$name]->release(),
    'add' => fn($key, $value, $seconds) => Cache::add($key, $value, $seconds),
    'get' => fn($key) => Cache::get($key),
    'increment' => fn($key) => (new Illuminate\Cache\RateLimiter(Cache::store()))->hit($key, 600),
    'store' => fn($keys) => Cache::putMany(array_fill_keys($keys, 'page'), 600),
    'count' => fn($keys) => count(array_filter(Cache::many($keys))),
    'clear' => fn() => Cache::flush(),
];

while ($line = fgets(STDIN)) {
    $arguments = json_decode($line);
    echo json_encode($actions[array_shift($arguments)](...$arguments)), "\n";
}
